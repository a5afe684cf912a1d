import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { MACHINE } from '../plan/names.ts';
import { followProgram } from './follow.ts';
import { kernelSwitches } from './sysctls.ts';
import type { Follow } from './watch.ts';

const THERE = 'ipv4/conf/lo/forwarding';

test('who holds switches starts no program, whose files would be taken for those that are not there', async () => {
  const heard = Promise.withResolvers<{ readonly pid: number; readonly passOn: () => void }>();
  const follow: Follow = (command, { data, end }) =>
    followProgram(command, { data: (chunk) => heard.resolve({ pid: Number(chunk), passOn: () => data(chunk) }), end });
  const opening = kernelSwitches(follow).open(MACHINE, ['ipv4/conf/gone/forwarding', THERE]);
  const { pid, passOn } = await heard.promise;
  try {
    await expect.poll(() => readFileSync(`/proc/${pid}/stat`, 'latin1')).toContain('(sh) T');
  } finally {
    passOn();
  }
  const opened = await opening;
  const values = [...opened].map(([name, one]) => [name, one.read()]);
  for (const one of opened.values()) one.close();
  expect(values).toEqual([[THERE, readFileSync(`/proc/sys/net/${THERE}`, 'latin1').trim()]]);
});
