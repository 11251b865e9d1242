# cas: references to a chunk by the objects that use it
def ho(name, key='', snap=HEAD, h=0x12345678, mx=0, ns='', pool=3, v=4): return ver(v, 3, s(key) + s(name) + u64(snap) + u32(h) + u8(mx) + s(ns) + s64(pool))
def ca(o, m, *a): call(o, 'cas', m, ver(1, 1, b''.join(a))); dump(o)
C = 'ca'
ca(C, 'chunk_get_ref', ho('a')); ca(C, 'chunk_put_ref', ho('a')); call(C, 'cas', 'references_chunk', s('x'))
ca(C, 'chunk_create_or_get_ref', ho('a'), u64(0), s('data')); ca(C, 'chunk_create_or_get_ref', ho('a'), u64(0), s('other')); ca(C, 'chunk_create_or_get_ref', ho('b', h=1), u64(1), s('data')); ca(C, 'chunk_create_or_get_ref', ho('c', h=2), u64(1), s('dat')); ca(C, 'chunk_create_or_get_ref', ho('c', h=2), u64(3), s('')); ca(C, 'chunk_create_or_get_ref', ho('c', h=2), u64(2), s(''))
for x in (ho('k', 'key'), ho('s', snap=4), ho('m', mx=1), ho('n', ns='ns'), ho('', pool=-1, h=0, snap=0), ho('d', pool=2**40, h=2**32 - 1), ho('b', h=1, pool=2)): ca(C, 'chunk_get_ref', x)
call(C, 'cas', 'references_chunk', s('x')); call(C, 'cas', 'references_chunk'); call(C, 'cas', 'references_chunk', u32(9))
for x in (ho('a'), ho('a'), ho('a'), ho('zz'), ho('k', 'other'), ho('k', 'key'), ho('b', h=1, pool=2), ho('b', h=1), ho('c', h=2), ho('s', snap=4), ho('m', mx=1), ho('n', ns='ns'), ho('', pool=-1, h=0, snap=0), ho('d', pool=2**40, h=2**32 - 1)): ca(C, 'chunk_put_ref', x)
create('ce'); ca('ce', 'chunk_put_ref', ho('a')); ca('ce', 'chunk_create_or_get_ref', ho('a'), u64(1), s('')); ca('ce', 'chunk_put_ref', ho('a'))
for i in range(20): call('cm', 'cas', 'chunk_create_or_get_ref', ver(1, 1, ho('o%d' % i, h=i * 0x03030303) + u64(0) + s('x')))
dump('cm')
vi = lambda n: bytes([n]) if n < 128 else bytes([n & 127 | 128]) + vi(n >> 7)
sv = lambda n: vi(n << 1) if n >= 0 else vi((-n << 1) | 1)
def refs(kind, body, v=1): return ver(1, 1, u8(kind) + ver(v, 1, body))
for i, x in enumerate((refs(5, u64(2)), refs(5, u64(0)), refs(5, u64(1)), refs(4, vi(300) + vi(2) + sv(3) + vi(299) + sv(-5) + vi(1)), refs(4, vi(1) + vi(1) + sv(3) + vi(1)),
        refs(2, vi(5) + vi(32) + vi(2) + sv(3) + u32(0x12345678) + vi(3) + sv(3) + u32(9) + vi(2)),     # not less than 32 bits: stock reads the others from where it likes
        refs(1, lst([ho('a'), ho('a')])), refs(3, b''), refs(0, b''), refs(9, b''), b'', b'\1\1\1\0\0\0\1', refs(1, lst([]), v=1))):
    o = 'cx%d' % i; setxattr(o, 'chunk_refs', x); ca(o, 'chunk_get_ref', ho('a')); ca(o, 'chunk_get_ref', ho('a', pool=7)); ca(o, 'chunk_put_ref', ho('q', pool=8))
    for _ in range(4): ca(o, 'chunk_put_ref', ho('a'))
    ca(o, 'chunk_get_ref', ho('a'))
