import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { HOST_NAMESPACE } from '../plan/names.ts';
import { type Follow, followProcess } from './follow.ts';
import { kernelSysctls } from './sysctls.ts';

const EXISTING = 'ipv4/conf/lo/forwarding';

test('stops the helper shell without starting a program whose files could be mistaken for missing sysctls', async () => {
  const started = Promise.withResolvers<{ readonly pid: number; readonly deliver: () => void }>();
  const follow: Follow = (command, { data, end }) =>
    followProcess(command, {
      data: (chunk) => started.resolve({ pid: Number(chunk), deliver: () => data(chunk) }),
      end,
    });
  const opening = kernelSysctls(follow).open(HOST_NAMESPACE, ['ipv4/conf/gone/forwarding', EXISTING]);
  const { pid, deliver } = await started.promise;
  try {
    await expect.poll(() => readFileSync(`/proc/${pid}/stat`, 'latin1')).toContain('(sh) T');
  } finally {
    deliver();
  }
  const opened = await opening;
  const values = [...opened].map(([name, sysctl]) => [name, sysctl.read()]);
  for (const sysctl of opened.values()) sysctl.close();
  expect(values).toEqual([[EXISTING, readFileSync(`/proc/sys/net/${EXISTING}`, 'latin1').trim()]]);
});
