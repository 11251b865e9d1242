# timeindex: values by time and name
def ti(o, m, *a): call(o, 'timeindex', m, ver(1, 1, b''.join(a)))
def tent(sec, ext='', val=b'v', usec=0): return ver(1, 1, t(sec, usec) + s(ext) + s(val))
def tadd(o, *e): ti(o, 'add', lst(list(e))); dump(o)
def tls(o, frm=t(0), marker='', to=t(0), n=1000): ti(o, 'list', frm, s(marker), to, struct.pack('<i', n))
def ttrim(o, frm=t(0), to=t(0), fm='', tm=''): ti(o, 'trim', frm, to, s(fm), s(tm)); dump(o)
T = 'ti'
tls(T); ttrim(T); tadd(T); ttrim(T); tls(T); ttrim(T, to=t(9)); tadd(T, tent(100, 'a')); tadd(T, tent(100, 'b'), tent(100, 'a', b'new'), tent(200, 'c', b'', 5), tent(300, 'with space', b'x'), tent(400, 'x' * 300), tent(2**32 - 1, 'last', b'z', 999999), tent(500, 'b\xe9_.%')); tls(T)
for frm in (t(0), t(100), t(100, 1), t(200, 5)):
    for to in (t(0), t(100), t(200, 5), t(200, 6), t(2**32 - 1, 999999)): tls(T, frm, to=to)
for n in (0, 1, 2, 1001, -1): tls(T, to=t(1000), n=n); tls(T, t(1), n=n)
for m in ('1_0000000100.000000_a', '1_0000000200', 'z', '0'): tls(T, t(1), m); tls(T, marker=m, to=t(300)); tls(T, t(1), m, n=1)
ttrim(T, to=t(99)); ttrim(T, to=t(100)); ttrim(T, t(200), t(199)); ttrim(T, t(150), t(200, 4)); ttrim(T, t(150), t(200, 5)); ttrim(T, fm='1_0000000300', tm='1_0000000300.000000_v'); ttrim(T, fm='1_0000000300', tm='1_0000000300.000000_with space'); ttrim(T, fm='1_0000000400', tm='1_0000000400'); ttrim(T, fm='0', tm='z'); ttrim(T, fm='0', tm='z'); tls(T)
omaps('tm', '1_0000001000.000000_', 1100, b'')
tls('tm', t(1)); tls('tm', t(1), n=1001); tls('tm', t(1), n=999); ttrim('tm', to=t(2000)); tls('tm', t(1)); ttrim('tm', to=t(2000)); ttrim('tm', to=t(2000))
for k in ('1_5.6_x', '1_-5.6_x', '1_7.1234567890_x', '1_99999999999.1_x', '0_no', '2_no'): setomap('tx', k, b'v')
tls('tx', t(0), '0', t(0)); tls('tx', t(1), '0')
