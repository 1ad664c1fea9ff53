# SPDX-License-Identifier: Apache-2.0
# The guest of test_service_guest.py: a boot sector that keeps incrementing the number in sector 1.  It also writes it
# to a new block, and then sends the number's four bytes to the serial port.  It stops at the first error.
	.code16
	xor	%ax, %ax
	mov	%ax, %ds
	mov	%ax, %ss
	mov	$0x7c00, %sp
	cld
	mov	$0x4200, %ax		# extended read
	call	disk
next:	incl	0x8000
	mov	$0x4300, %ax		# extended write
	call	disk
	mov	0x8000, %eax		# and to a block that it has not used yet
	shl	$3, %eax
	mov	%eax, packet + 8
	mov	$0x4300, %ax
	call	disk
	movl	$1, packet + 8
	mov	$0x8000, %si
	mov	$0x3f8, %dx
	mov	$4, %cx
	rep outsb
	sti
	hlt
	jmp	next
disk:	mov	$0x80, %dl
	mov	$packet, %si
	int	$0x13
stop:	jc	stop
	ret
packet:	.word	16, 1, 0x8000, 0	# its size, the sector count and the buffer
	.quad	1
	.org	510
	.word	0xaa55
