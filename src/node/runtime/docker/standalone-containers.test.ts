import { beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { Log } from '../../../base/index.ts';
import type { NetworkId, NodeId, TaskId, TaskInNetwork } from '../../../model/index.ts';
import type { AttachedContainer } from '../../../rpc/index.ts';
import { StandaloneContainers } from './standalone-containers.ts';

const ipv4 = { network: 'open', subnet: '10.0.1.0/24' };
const ipv6 = { network: 'open', subnet: 'fd00::/64' };

let clock: ManualClock;
/** The endpoint records that the node has received for its standalone containers. */
let records: TaskInNetwork[];
/** The requests sent to the managers. */
let requests: unknown[];
let isManagerReachable: boolean;
let containers: StandaloneContainers;
beforeEach(() => {
  clock = new ManualClock();
  records = [];
  requests = [];
  isManagerReachable = true;
  let last = 1;
  const addRecord = (ID: TaskId, Addresses: readonly string[]) =>
    records.push({
      ...{ Kind: 'task', Network: 'open' as NetworkId, ID, NodeID: 'here' as NodeId, ServiceID: '' as never },
      ...{ Addresses, Interface: 0, Slot: 0, IsServing: true },
    });
  const port = {
    find: async () => undefined,
    attach: async ({ addresses }: { readonly addresses: readonly string[] }) => {
      requests.push(['attach', ...addresses]);
      last += 1;
      const pick = (isIpv6: boolean, fallback: string) =>
        addresses.find((address) => address.includes(':') === isIpv6) ?? fallback;
      const allocated = [`${pick(false, `10.0.1.${last}`)}/24`, `${pick(true, `fd00::${last}`)}/64`];
      const taskId = `task${last}` as TaskId;
      addRecord(taskId, allocated);
      return { taskId, addresses: allocated };
    },
    describe: async ({ containerId, names, nameServers = [] }: AttachedContainer) => {
      if (!isManagerReachable) throw new Error('no manager');
      requests.push(['describe', containerId, ...names, ...nameServers]);
    },
    detach: async (taskId: TaskId) => void requests.push(['detach', taskId]),
  };
  containers = new StandaloneContainers({
    networks: { waitForJoin: async () => undefined, standaloneEndpoints: () => records },
    attachments: () => port,
    onAllocate: (address) => void requests.push(['take', address]),
    clock,
    log: { debug: () => undefined } as unknown as Log,
  });
});

/** Advances the clock one second at a time and runs pending callbacks. */
async function advanceSeconds(seconds: number): Promise<void> {
  for (let second = 0; second <= seconds; second++) {
    await new Promise((resolve) => setImmediate(resolve));
    if (second < seconds) clock.advance(1000);
  }
}

const running = (id: string, address: string, ...names: string[]) => ({ id, names: new Map([[address, names]]) });

test('separate IPv4 and IPv6 requests return the addresses of one attachment', async () => {
  expect(await containers.takeAddress(ipv4, undefined)).toBe('10.0.1.2/24');
  expect(await containers.takeAddress(ipv6, undefined)).toBe('fd00::2/64');
  expect(await containers.takeAddress(ipv4, '10.0.1.77')).toBe('10.0.1.77/24');
  expect(await containers.takeAddress(ipv6, 'fd00::77')).toBe('fd00::77/64');
  expect(requests).toEqual([
    ['attach'],
    ['take', '10.0.1.77'],
    ['attach', '10.0.1.77'],
    ['take', 'fd00::77'],
    ['detach', 'task3'],
    ['attach', '10.0.1.77', 'fd00::77'],
  ]);
  await expect(containers.takeAddress(ipv4, '10.0.1.77')).rejects.toThrow('Address already in use');
});

test('a released address can be reused immediately, even while its endpoint record remains', async () => {
  await containers.takeAddress(ipv4, '10.0.1.77');
  await containers.releaseAddress('10.0.1.77');
  await containers.releaseAddress('fd00::2');
  expect(await containers.takeAddress(ipv4, '10.0.1.77')).toBe('10.0.1.77/24');
  expect(requests).toEqual([
    ['take', '10.0.1.77'],
    ['attach', '10.0.1.77'],
    ['detach', 'task2'],
    ['take', '10.0.1.77'],
    ['attach', '10.0.1.77'],
  ]);
});

test('reclaims the address of a container that exited without releasing it, but not that of a starting container', async () => {
  await containers.takeAddress(ipv4, '10.0.1.77');
  containers.setRunning([]);
  await expect(containers.takeAddress(ipv4, '10.0.1.77')).rejects.toThrow('Address already in use');
  containers.setRunning([running('0123456789abcdef', '10.0.1.77')]);
  await advanceSeconds(1);
  await expect(containers.takeAddress(ipv4, '10.0.1.77')).rejects.toThrow('Address already in use');
  containers.setRunning([]);
  requests = [];
  expect(await containers.takeAddress(ipv4, '10.0.1.77')).toBe('10.0.1.77/24');
  expect(requests).toEqual([
    ['detach', 'task2'],
    ['take', '10.0.1.77'],
    ['attach', '10.0.1.77'],
  ]);
});

test('reports the container ID and DNS names as soon as a manager is reachable', async () => {
  await containers.takeAddress(ipv4, undefined);
  requests = [];
  isManagerReachable = false;
  containers.setRunning([running('0123456789abcdef', '10.0.1.2', 'web', 'www')]);
  await advanceSeconds(4);
  isManagerReachable = true;
  await advanceSeconds(5);
  expect(requests).toEqual([['describe', '0123456789abcdef', 'web', 'www']]);
  records = records.map((task) => ({ ...task, Container: '0123456789ab', Names: ['web', 'www'] }));
  requests = [];
  await advanceSeconds(100);
  expect(requests).toEqual([]);
  containers.setRunning([running('0123456789abcdef', '10.0.1.2', 'renamed')]);
  await advanceSeconds(0);
  expect(requests).toEqual([['describe', '0123456789abcdef', 'renamed']]);
});

test('reports the upstream DNS servers of a container', async () => {
  await containers.takeAddress(ipv4, undefined);
  requests = [];
  containers.setRunning([{ ...running('0123456789abcdef', '10.0.1.2', 'web'), nameServers: ['192.0.2.53'] }]);
  await advanceSeconds(0);
  expect(requests).toEqual([['describe', '0123456789abcdef', 'web', '192.0.2.53']]);
  records = records.map((task) => ({
    ...task,
    Container: '0123456789ab',
    Names: ['web'],
    NameServers: ['192.0.2.53'],
  }));
  requests = [];
  await advanceSeconds(100);
  expect(requests).toEqual([]);
});

test('releases the addresses of a container that never ran after one minute', async () => {
  await containers.takeAddress(ipv4, undefined);
  requests = [];
  containers.reconcile();
  await advanceSeconds(100);
  // The engine has not reported its containers yet.
  expect(requests).toEqual([]);
  containers.setRunning([]);
  await advanceSeconds(55);
  expect(requests).toEqual([]);
  await advanceSeconds(10);
  expect(requests).toEqual([['detach', 'task2']]);
});

test.each([
  ['has exited', []],
  ['has restarted with another address', [running('0123456789abcdef', '10.0.1.3', 'db')]],
])('releases the address of a container that %s at once', async (_, current) => {
  await containers.takeAddress(ipv4, undefined);
  records = records.map((task) => ({ ...task, Container: '0123456789ab', Names: ['db'] }));
  requests = [];
  containers.setRunning([running('0123456789abcdef', '10.0.1.2', 'db')]);
  // This report arrives during the pass for the first one.
  containers.setRunning(current);
  await advanceSeconds(0);
  expect(requests).toEqual([['detach', 'task2']]);
});
