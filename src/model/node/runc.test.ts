import { expect, test } from 'vitest';
import { dockerRuncReport, isHardenedRunc, runcWarning } from './runc.ts';

test('trusts only the releases of runc that verify /dev and /proc', () => {
  const hardened = ['1.2.8', '1.3.3+ds1', '1.4.0-rc.3', '1.4.0', '1.5.0-rc.1', '2.0.0'];
  const others = ['', '1.0.0~rc93', '1.1.15+ds1', '1.2.7', '1.3.2', '1.4.0-rc.1', '1.4.0~rc2'];
  expect([...hardened, ...others].filter(isHardenedRunc)).toEqual(hardened);
});

test('warns about an old runc, with the fix for its engine', () => {
  const docker = dockerRuncReport({ Components: [{ Name: 'runc', Version: '1.1.5+ds1' }] });
  expect(runcWarning(docker)?.Message).toContain('runc 1.1.5+ds1 has known container escapes');
  expect(runcWarning(docker)?.Fix).toContain('containerd.io');
  expect(runcWarning({ Version: '1.3.2', Engine: 'embedded' })?.Fix).toContain('/usr/local/sbin/runc');
  expect(runcWarning({ Version: '1.4.1', Engine: 'embedded' })).toBeUndefined();
});

test.each(['null', '7', '{"Version": 1, "Components": 1}', '{"Version": "1.1.5\\n", "Components": [null]}'])(
  'ignores the malformed report %s',
  (json) => {
    expect(dockerRuncReport(JSON.parse(json))).toBeUndefined();
  },
);
