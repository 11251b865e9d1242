# otp: one-time passwords by time. Steps of 1.6e9 seconds: the recording's time and the replay's are in the same one
import hmac, hashlib, base64
STEP = 1600000000
def totp(secret, n, digits=6):
    h = hmac.new(secret, struct.pack('>Q', n), hashlib.sha1).digest(); i = h[-1] & 15
    return str((struct.unpack('>I', h[i:i + 4])[0] & 0x7fffffff) % 10 ** digits).zfill(digits)
SEC = bytes(range(1, 21))
def oi(id, seed, st=1, ofs=0, step=STEP, win=0, kind=2, sbin=b'junk'): return ver(1, 1, u8(kind) + s(id) + s(seed) + u8(st) + s(sbin) + struct.pack('<i', ofs) + u32(step) + u32(win))
def ot(o, m, *a): call(o, 'otp', m, ver(1, 1, b''.join(a)))
def oset(o, *e): ot(o, 'otp_set', lst(list(e))); dump(o)
def oget(o, *ids, all=0): ot(o, 'otp_get', u8(all), lst([s(i) for i in ids]))
def orm(o, *ids): ot(o, 'otp_remove', lst([s(i) for i in ids])); dump(o)
def ores(o, id, token): ot(o, 'otp_get_result', s(id), s(''), s(token))
def ochk(o, id, val, token): ot(o, 'otp_check', s(id), s(val), s(token)); ores(o, id, token); dump(o)
O = 'ot'
ot(O, 'get_current_time'); create('ot0'); ot('ot0', 'get_current_time'); oget(O, all=1); oget('ot0', all=1); orm(O, 'a'); ochk(O, 'a', '1', 't'); ochk('ot0', 'a', '1', 't'); oset(O)
oset(O, oi('a', SEC.hex())); oget(O, 'a'); oget(O, 'b'); oget(O, all=1); ores(O, 'a', 'tok'); ores(O, 'b', 'tok')
good = totp(SEC, 1)
ochk(O, 'a', '000000', 't1'); ochk(O, 'a', good, 't2'); ochk(O, 'a', good, 't3'); ochk(O, 'a', totp(SEC, 2), 't4'); ochk(O, 'a', 'x', 't5'); ochk(O, 'a', good, 't6'); ores(O, 'a', 't1'); ores(O, 'a', 't2')
oset(O, oi('a', SEC.hex().upper())); ochk(O, 'a', good, 't7')
for i, (seed, st) in enumerate(((SEC.hex() + 'a', 1), ('xx', 1), ('', 1), ('ab cd', 1), ('00\0zz', 1), ('abcd', 0), ('abcd', 7), ('MFRGGZDFMZTWQ2LK', 2), ('mfrggzdfmztwq2lk', 2), ('MFRG GZDF\nMZTW-Q2LK', 2), ('MFRG GZDF MZTW Q2LK', 2), ('MFRG GZDF\nMZTW\tQ2LK\r', 2), ('MFRGG', 2), ('MFRGG===', 2), ('MFRGG==', 2), ('MFRGG=', 2), ('MF', 2), ('M', 2), ('MFR', 2), ('MFRG', 2), ('MFRGGZ', 2), ('MFRGGZD', 2), ('MFRGGZDF', 2), ('MFRGGZDFM', 2), ('MFRGGZDF=', 2), ('MF======MF======', 2), ('M1', 2), ('M0', 2), ('M8', 2), ('', 2), (' ', 2), ('MFRGG\0ZDF', 2), ('MZ', 2), ('=', 2), ('========', 2), ('MF======x', 2), ('M F = = = = = =', 2))):
    oset('os%d' % i, oi('x', seed, st)); oget('os%d' % i, 'x')
oset('ow', oi('w', SEC.hex(), win=3)); ochk('ow', 'w', totp(SEC, 0), '0'); ochk('ow', 'w', totp(SEC, 4), '1'); ochk('ow', 'w', totp(SEC, 3), '2'); ochk('ow', 'w', totp(SEC, 4), '3'); ochk('ow', 'w', totp(SEC, 5), '4')
oset('od', oi('w', SEC.hex()), oi('v', SEC.hex()), oi('u', SEC.hex()), oi('neg', SEC.hex(), ofs=-STEP), oi('pos', SEC.hex(), ofs=1000000000)); ochk('od', 'w', totp(SEC, 1, 7), 'x'); ochk('od', 'v', totp(SEC, 1, 8), 'x'); ochk('od', 'u', totp(SEC, 1, 9), 'x'); ochk('od', 'u', totp(SEC, 1, 5), 'x'); ochk('od', 'u', '', 'x'); ochk('od', 'u', good + '\0', 'y'); ochk('od', 'neg', totp(SEC, 2), 'x'); ochk('od', 'pos', totp(SEC, 0), 'x'); orm('od', 'w', 'nope', 'v'); oget('od', 'w', 'u'); oget('od', all=1); orm('od', 'nope'); orm('od', 'u', 'neg', 'pos'); oget('od', all=1)
oset('of', oi('w', SEC.hex(), kind=1)); ochk('of', 'w', good, 'x'); oset('of', oi('', SEC.hex())); oget('of', all=1); setomap('of', 'otp/w', b'\1'); oget('of', 'w'); ochk('of', 'w', good, 'x'); oset('of', oi('w', SEC.hex())); orm('of', 'w'); setomap('of', 'header', b''); oget('of', all=1); setomap('of', 'header', b'\1'); oget('of', all=1); oset('of', oi('q', SEC.hex())); orm('of', 'q')
setomap('og', 'header', ver(1, 1, lst([s('gone')]))); oget('og', 'gone'); orm('og', 'gone')
