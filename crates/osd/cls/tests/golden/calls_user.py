# user: the buckets of a user of the object gateway, and their sums
def bucket(name, v=7, marker='m', id='i', pl='p', dp='dp', ip='ip', xp='xp'):
    if v >= 8: return ver(v, 8, s(name) + s(marker) + s(id) + s(pl) + (s(dp) + s(ip) + s(xp) if v == 8 and not pl else b''))
    b = s(name) + s(dp)
    if v >= 2: b += s(marker) + (u64(12345678901234567890) if v <= 3 else s(id))
    if v >= 5: b += s(ip)
    if v >= 7: b += s(xp)
    return ver(v, 3, b) if v >= 3 else u8(v) + b
def bent(name, size=10, rounded=4096, count=1, v=9, sync=0, made=t(1234, 5), b=None):
    b = bucket(name) if b is None else b
    x = s('old') + u64(size) + u32(4321)
    if v >= 2: x += u64(count)
    if v >= 3: x += b
    if v >= 4: x += u64(rounded)
    if v >= 6: x += u8(sync)
    if v >= 7: x += made
    if v == 8: x += s('rule')
    return ver(v, 5, x) if v >= 5 else u8(v) + x
def us(o, m, *a, v=1): call(o, 'user', m, ver(v, 1, b''.join(a)))
def uset(o, *e, add=1, time=t(2000)): us(o, 'set_buckets_info', lst(list(e)), u8(add), time); dump(o); us(o, 'get_header')
def urm(o, b): us(o, 'remove_bucket', b); dump(o); us(o, 'get_header')
def uls(o, marker='', end='', n=1000, v=2): us(o, 'list_buckets', s(marker), struct.pack('<i', n), s(end) if v >= 2 else b'', v=v)
U = 'us'
us(U, 'get_header'); uls(U); urm(U, bucket('a')); us(U, 'complete_stats_sync', t(5)); dump(U); us(U, 'get_header'); us(U, 'complete_stats_sync', t(3)); us(U, 'get_header'); us(U, 'complete_stats_sync', t(5, 1)); us(U, 'get_header')
uset('un', bent('a'), add=0); uset(U, bent('a')); uset(U, bent('a', 99, 100, 7, made=t(9), b=bucket('a', id='other', marker='mm'))); uset(U, bent('a', 99, 100, 7), add=0, time=t(1000)); uset(U, bent('b', 1, 2, 3, sync=1), bent('c'), time=t(3000)); uset(U, bent('')); uset(U, bent('zz'), add=0); uset(U, bent('d', 2**64 - 1, 2**64 - 1, 2**64 - 1)); uset(U)
for v in range(2, 10): uset('uv', bent('e%d' % v, v=v))
for v in range(1, 10): uset('uv', bent('', b=bucket('b%d' % v, v=v)))
uset('uv', bent('', b=bucket('b8n', v=8, pl=''))); uset('uv', bent('', b=bucket('b9n', v=9, pl=''))); uset('uv', bent('x', v=10)); uset('uv', bent('y', v=1)); uls('uv')
for m, e in (('', ''), ('a', ''), ('a', 'c'), ('', 'b'), ('', 'bb'), ('zz', ''), ('', 'a')):
    for n in (1000, 1, 2, 0, -1, 1001): uls(U, m, e, n)
uls(U, n=5, v=1)
urm(U, bucket('a')); urm(U, bucket('a')); urm(U, bucket('')); urm(U, bucket('b', v=9)); urm(U, bucket('d', v=1))
us(U, 'reset_user_stats', t(8)); dump(U); us(U, 'get_header'); us(U, 'reset_user_stats2', t(9), s(''), ver(1, 1, u64(1) + u64(2) + u64(3))); us(U, 'get_header'); us(U, 'reset_user_stats2', t(10), s('b'), ver(1, 1, u64(1) + u64(2) + u64(3))); us(U, 'get_header'); us('ur', 'reset_user_stats', t(8)); dump('ur'); us('ur2', 'reset_user_stats2', t(8), s(''), ver(1, 1, u64(1) + u64(2) + u64(3))); dump('ur2'); us('ur2', 'get_header')
omaps('um', '', 1100, bent('x'))
us('um', 'get_header'); uls('um'); uls('um', '0999'); uls('um', '', '0050'); us('um', 'reset_user_stats', t(11)); us('um', 'get_header'); us('um', 'reset_user_stats2', t(12), s(''), ver(1, 1, u64(0) * 3)); us('um', 'get_header'); us('um', 'reset_user_stats2', t(12), s('0999'), ver(1, 1, u64(5) * 3)); us('um', 'get_header')
setomap('ux', 'bad', b'\1\1'); uls('ux'); uset('ux', bent('bad')); urm('ux', bucket('bad')); us('ux', 'reset_user_stats', t(8)); us('ux', 'reset_user_stats2', t(8), s(''), ver(1, 1, u64(0) * 3)); dump('ux')
io.write('tick', b''); print('version', io.get_last_version()); call('uh', 'log', 'add', ver(2, 1, lst([]) + u8(1))); us('uh', 'get_header'); us('uh', 'complete_stats_sync', t(5)); uset('uh', bent('a')); urm('uh', bucket('a'))
