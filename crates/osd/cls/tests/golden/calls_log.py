# log: entries by time, with a header that knows the last one
def t(sec, usec=0, ns=0): return u32(sec) + u32(usec * 1000 + ns)
def entry(sec, name='n', data=b'd', id='', section='s', usec=0, v=2): return ver(v, 1, s(section) + s(name) + t(sec, usec) + s(data) + (s(id) if v >= 2 else b''))
def lo(o, m, *a, v=1): call(o, 'log', m, ver(v, 1, b''.join(a)))
def add(o, *entries, mono=1, v=2):
    io.write('tick', b''); print('version', io.get_last_version())
    lo(o, 'add', lst(list(entries)), u8(mono) if v >= 2 else b'', v=v); dump(o)
def ls(o, frm=t(0), marker='', to=t(0), n=0): lo(o, 'list', frm, s(marker), to, struct.pack('<i', n))
def trim(o, frm=t(0), to=t(0), fm='', tm='', v=2): lo(o, 'trim', frm, to, (s(fm) + s(tm)) if v >= 2 else b'', v=v); dump(o)
L = 'lo'
lo(L, 'info'); ls(L); trim(L); trim(L, to=t(9)); add(L); lo(L, 'info'); ls(L); trim(L); trim(L, to=t(9))
add(L, entry(100)); lo(L, 'info'); add(L, entry(50)); add(L, entry(50), mono=0); add(L, entry(200, id='own')); add(L, entry(150), entry(150, usec=7), entry(300, 'b\xe9', b'\0\1'), v=1); add(L, entry(400, v=1)); lo(L, 'info'); ls(L)
add(L, entry(500, id='1_x')); add(L, entry(2**32 - 1, usec=999999)); add(L, entry(7, id='0first')); add(L, entry(7, id='2last')); ls(L); lo(L, 'info')
for frm in (t(0), t(100), t(100, 0, 999), t(150, 7), t(9999)):
    for to in (t(0), t(100), t(150), t(150, 8), t(300)): ls(L, frm, to=to)
for n in (1, 2, 3, 100, 1000, 1001, -1, -2**31): ls(L, n=n); ls(L, t(1), to=t(400), n=n)
for m in ('1_0000000100', '1_0000000150.000007_', '1_z', 'own', '0', '2', 'zz'): ls(L, marker=m); ls(L, t(1), m, t(200)); ls(L, marker=m, n=1)
trim(L, to=t(50)); trim(L, to=t(100)); trim(L, to=t(100)); trim(L, t(120), t(150)); trim(L, t(120), t(150, 7)); trim(L, t(400), t(300)); trim(L, fm='1_0000000300', tm='1_0000000301'); trim(L, tm='1_x', v=2); trim(L, tm='own'); ls(L); trim(L, to=t(2**32 - 1, 999999), v=1); trim(L, fm='0', tm='zz'); trim(L, fm='', tm='zz'); trim(L, tm='zz'); dump(L); lo(L, 'info')
omaps('lm', '1_', 1100, entry(1000))
ls('lm'); ls('lm', n=1000); ls('lm', n=1001); ls('lm', marker='1_0999'); ls('lm', marker='1_0099', n=1000); trim('lm', fm='1_', tm='1_1050'); ls('lm')
setomap('lx', '1_a', b''); setomap('lx', '1_b', entry(5)); setomap('lx', '1_c', b'\1\1\xff\0\0\0'); ls('lx'); ls('lx', n=1); ls('lx', marker='1_b'); lo('lx', 'info')
call('lx', 'user', 'complete_stats_sync', ver(1, 1, t(77))); add('lx', entry(3)); lo('lx', 'info'); call('lx', 'user', 'get_header', ver(1, 1, b''))
