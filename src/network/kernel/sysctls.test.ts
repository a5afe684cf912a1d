import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { skipUnless } from '../../../test/support/skip.ts';
import { HOST_NAMESPACE } from '../plan/names.ts';
import { kernelSysctls } from './sysctls.ts';

const EXISTING = 'ipv4/conf/lo/forwarding';

test('opens only the sysctls that exist', skipUnless(process.getuid?.() === 0, 'requires root'), async () => {
  const opened = await kernelSysctls().open(HOST_NAMESPACE, ['ipv4/conf/gone/forwarding', EXISTING]);
  const values = [...opened].map(([name, sysctl]) => [name, sysctl.read()]);
  for (const sysctl of opened.values()) sysctl.close();
  expect(values).toEqual([[EXISTING, readFileSync(`/proc/sys/net/${EXISTING}`, 'latin1').trim()]]);
});
