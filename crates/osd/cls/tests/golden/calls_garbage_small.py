# every method of these classes: no input, and input that is not what it wants, on an absent and on an empty object
FLAGS = [l.split() for l in open(os.path.join(here, 'methods.txt')) if l.strip() and not l.startswith('#')]
create('he_')
for name, flags in FLAGS:
    cls_, m = name.split('.')
    if cls_ not in SMALL: continue
    for inp in (b'', b'\1\1\xff\0\0\0', b'\x09\x09\1\0\0\0\0', ver(1, 1, b''), bytes(60), ver(1, 1, b'\xff' * 60)):
        for o in ('ha_', 'he_'):
            if o == 'ha_' and not int(flags) & 2: continue     # ENOENT before any method runs
            if cls_ == 'otp' and m == 'otp_check' and inp == bytes(60): continue
            call(o, cls_, m, inp); dump(o)
            if o == 'he_' and last[o] == '- - -': continue
            if last[o] == 'absent':
                if o == 'he_': create(o)
                continue
            remove(o)
            if o == 'he_': create(o)
