# SPDX-License-Identifier: Apache-2.0
# The guest of test_libvirt.py: a boot sector that writes the number N to sector N, for N = 1, 2 and so on, once per
# timer tick.  It stops for good at the first error, so a guest that still writes has never seen one.
	.code16
	xor	%ax, %ax
	mov	%ax, %ds
	mov	%ax, %ss
	mov	$0x7c00, %sp
	mov	%dl, drive
	cld
	mov	$0x1000, %bx		# fill 448 KiB, so that the migration has something to send
fill:	mov	%bx, %es
	xor	%di, %di
	mov	$0x8000, %cx
	mov	%bx, %ax
	rep stosw
	add	$0x1000, %bx
	cmp	$0x8000, %bx
	jne	fill
next:	incl	sector
	mov	sector, %eax
	mov	%eax, 0x8000
	mov	$0x4300, %ax		# extended write
	mov	drive, %dl
	mov	$packet, %si
	int	$0x13
	jc	stop
	sti
	hlt
	jmp	next
stop:	cli
	hlt
	jmp	stop
drive:	.byte	0
packet:	.word	16, 1, 0x8000, 0	# its size, the sector count and the buffer
sector:	.quad	0
	.org	510
	.word	0xaa55
