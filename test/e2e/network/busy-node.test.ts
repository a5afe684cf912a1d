import { randomBytes } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { flushStaleConnections, NetworkKernel, planNode } from '../../../src/network/index.ts';
import { kernelNetlink } from '../../../src/os/index.ts';
import { succeed } from '../../support/command.ts';
import { BusyRecords } from '../../support/network/busy-records.ts';

const ip = (lines: readonly string[]) => succeed('ip', ['-batch', '-'], { input: `${lines.join('\n')}\n` });

/** Applies each kind of endpoint change to a real kernel, and returns the programs that each one started. */
async function programsPerChange(localTasks: number): Promise<Readonly<Record<string, readonly string[]>>> {
  const owner = `ruche-bn${randomBytes(3).toString('hex')}`;
  const records = new BusyRecords({ owner, localTasks, services: 2 });
  onTestFinished(async () => {
    const names = (await readdir('/run/netns')).filter((name) => name.startsWith(owner));
    await ip(names.map((name) => `netns delete ${name}`));
  });
  await ip([owner, ...records.namespaces].map((name) => `netns add ${name}`));
  let programs: string[] = [];
  const kernel = new NetworkKernel({
    run: (command, input) => {
      // A script starts further programs, so its number of lines is compared too.
      const program = command[command[0] === 'nsenter' ? 2 : 0] ?? '';
      programs.push(program === 'sh' ? `sh, ${input.split('\n').length - 1} lines` : program);
      return succeed('nsenter', [`--net=/run/netns/${owner}`, ...command], { input });
    },
    netlink: kernelNetlink(`/run/netns/${owner}`),
    list: () => readdir('/run/netns'),
    isSandbox: (name) => name.startsWith(`${owner}-net-`),
  });
  let applied = records.desired();
  await kernel.reconcile(planNode(applied));
  await kernel.waitForLinksUp();
  const change = async (...task: Parameters<BusyRecords['setTask']>) => {
    records.setTask(...task);
    const desired = records.desired();
    programs = [];
    await kernel.reconcile(planNode(desired));
    await kernel.runAll(flushStaleConnections(applied, desired));
    applied = desired;
    return programs.toSorted();
  };
  const [first = ''] = records.namespaces;
  const changes = {
    'a remote task drains': await change(localTasks, 'draining'),
    'a remote task ends': await change(localTasks, 'removed'),
    'a remote task starts': await change(localTasks, 'serving'),
    'a local task drains': await change(0, 'draining'),
    'a local task ends': await change(0, 'removed'),
  };
  await ip([`netns delete ${first}`, `netns add ${first}`]);
  kernel.markCreated(first);
  const starting = await change(0, 'serving');
  await kernel.waitForLinksUp();
  return { ...changes, 'a local task starts': starting };
}

test('the number of processes per endpoint change does not depend on the number of tasks on the node', async () => {
  const few = await programsPerChange(2);
  // There is one update for the overlay network and one for the ingress network.
  expect(few['a local task drains']).toEqual(['nft', 'nft']);
  expect(few['a remote task ends']).toEqual(['sh, 1 lines', 'sh, 1 lines']);
  expect(new Set(few['a local task starts'])).toEqual(new Set(['nft']));
  expect(await programsPerChange(40)).toEqual(few);
});
