# SPDX-License-Identifier: Apache-2.0
# The guest of live_guest_test.py.  Sector 1 has its last number and the count of its boots.  At each timer tick it writes
# the next number N and that count to sector N + 1 and to sector 1, and then to the serial port, between two marks.
# It stops for good at the first error, so a guest that still writes has never seen one.
	.code16
	xor	%ax, %ax
	mov	%ax, %ds
	mov	%ax, %ss
	mov	$0x7c00, %sp
	cld
	mov	$0x4200, %ax		# extended read
	call	disk
	incl	0x8004
	movl	$0x3c3c3c3c, 0x7ffc	# <<<<
	movl	$0x3e3e3e3e, 0x8008	# >>>>
next:	incl	0x8000
	mov	0x8000, %eax
	inc	%eax
	mov	%eax, sector
	call	write
	movl	$1, sector
	call	write
	mov	$0x7ffc, %si
	mov	$0x3f8, %dx
	mov	$16, %cx
	rep outsb
	sti
	hlt
	jmp	next
write:	mov	$0x4300, %ax		# extended write
disk:	mov	$0x80, %dl
	mov	$packet, %si
	int	$0x13
stop:	jc	stop
	ret
packet:	.word	16, 1, 0x8000, 0	# its size, the sector count and the buffer
sector:	.quad	1
	.org	510
	.word	0xaa55
