import { beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { NetworkId, NodeId, TaskId, TaskInNetwork } from '../../../model/index.ts';
import type { ContainerOfAttachment } from '../../../rpc/index.ts';
import type { Log } from '../../context.ts';
import { HandRunContainers } from './standalone-containers.ts';

const both = { network: 'open', subnet: '10.0.1.0/24' };
const six = { network: 'open', subnet: 'fd00::/64' };

let clock: ManualClock;
/** What the node is told of its containers by hand. */
let told: TaskInNetwork[];
/** What the managers are asked. */
let asked: unknown[];
let isReached: boolean;
let containers: HandRunContainers;
beforeEach(() => {
  clock = new ManualClock();
  told = [];
  asked = [];
  isReached = true;
  let last = 1;
  const tell = (ID: TaskId, Addresses: readonly string[]) =>
    told.push({
      ...{ Kind: 'task', Network: 'open' as NetworkId, ID, NodeID: 'here' as NodeId, ServiceID: '' as never },
      ...{ Addresses, Interface: 0, Slot: 0, IsServing: true },
    });
  const port = {
    find: async () => undefined,
    attach: async ({ addresses }: { readonly addresses: readonly string[] }) => {
      asked.push(['attach', ...addresses]);
      last += 1;
      const of = (isSix: boolean, any: string) => addresses.find((one) => one.includes(':') === isSix) ?? any;
      const given = [`${of(false, `10.0.1.${last}`)}/24`, `${of(true, `fd00::${last}`)}/64`];
      const taskId = `task${last}` as TaskId;
      tell(taskId, given);
      return { taskId, addresses: given };
    },
    describe: async ({ containerId, names, nameServers = [] }: ContainerOfAttachment) => {
      if (!isReached) throw new Error('no manager');
      asked.push(['describe', containerId, ...names, ...nameServers]);
    },
    detach: async (taskId: TaskId) => void asked.push(['detach', taskId]),
  };
  containers = new HandRunContainers({
    networks: { joined: async () => undefined, handRun: () => told },
    attachments: () => port,
    onTake: (address) => void asked.push(['take', address]),
    clock,
    log: { debug: () => undefined } as unknown as Log,
  });
});

/** Lets some time go by, and what it brings happen. */
async function pass(seconds: number): Promise<void> {
  for (let second = 0; second <= seconds; second++) {
    await new Promise((resolve) => setImmediate(resolve));
    if (second < seconds) clock.advance(1000);
  }
}

const running = (id: string, address: string, ...names: string[]) => ({ id, names: new Map([[address, names]]) });

test('an engine that asks for each family by itself gets the addresses of one container', async () => {
  expect(await containers.takeAddress(both, undefined)).toBe('10.0.1.2/24');
  expect(await containers.takeAddress(six, undefined)).toBe('fd00::2/64');
  expect(await containers.takeAddress(both, '10.0.1.77')).toBe('10.0.1.77/24');
  expect(await containers.takeAddress(six, 'fd00::77')).toBe('fd00::77/64');
  expect(asked).toEqual([
    ['attach'],
    ['take', '10.0.1.77'],
    ['attach', '10.0.1.77'],
    ['take', 'fd00::77'],
    ['detach', 'task3'],
    ['attach', '10.0.1.77', 'fd00::77'],
  ]);
  await expect(containers.takeAddress(both, '10.0.1.77')).rejects.toThrow('Address already in use');
});

test('who has left may come back at once, whatever the node is still told', async () => {
  await containers.takeAddress(both, '10.0.1.77');
  await containers.releaseAddress('10.0.1.77');
  await containers.releaseAddress('fd00::2');
  expect(await containers.takeAddress(both, '10.0.1.77')).toBe('10.0.1.77/24');
  expect(asked).toEqual([
    ['take', '10.0.1.77'],
    ['attach', '10.0.1.77'],
    ['detach', 'task2'],
    ['take', '10.0.1.77'],
    ['attach', '10.0.1.77'],
  ]);
});

test('the address of a container that ended without a word is free for the next one, that of one that starts is not', async () => {
  await containers.takeAddress(both, '10.0.1.77');
  containers.note([]);
  await expect(containers.takeAddress(both, '10.0.1.77')).rejects.toThrow('Address already in use');
  containers.note([running('0123456789abcdef', '10.0.1.77')]);
  await pass(1);
  await expect(containers.takeAddress(both, '10.0.1.77')).rejects.toThrow('Address already in use');
  containers.note([]);
  asked = [];
  expect(await containers.takeAddress(both, '10.0.1.77')).toBe('10.0.1.77/24');
  expect(asked).toEqual([
    ['detach', 'task2'],
    ['take', '10.0.1.77'],
    ['attach', '10.0.1.77'],
  ]);
});

test('the cluster hears which container it is and what it is called, as soon as a manager is reached', async () => {
  await containers.takeAddress(both, undefined);
  asked = [];
  isReached = false;
  containers.note([running('0123456789abcdef', '10.0.1.2', 'web', 'www')]);
  await pass(4);
  isReached = true;
  await pass(5);
  expect(asked).toEqual([['describe', '0123456789abcdef', 'web', 'www']]);
  told = told.map((task) => ({ ...task, Container: '0123456789ab', Names: ['web', 'www'] }));
  asked = [];
  await pass(100);
  expect(asked).toEqual([]);
  containers.note([running('0123456789abcdef', '10.0.1.2', 'renamed')]);
  await pass(0);
  expect(asked).toEqual([['describe', '0123456789abcdef', 'renamed']]);
});

test('and whom it wants to be asked for names of others', async () => {
  await containers.takeAddress(both, undefined);
  asked = [];
  containers.note([{ ...running('0123456789abcdef', '10.0.1.2', 'web'), nameServers: ['192.0.2.53'] }]);
  await pass(0);
  expect(asked).toEqual([['describe', '0123456789abcdef', 'web', '192.0.2.53']]);
  told = told.map((task) => ({ ...task, Container: '0123456789ab', Names: ['web'], NameServers: ['192.0.2.53'] }));
  asked = [];
  await pass(100);
  expect(asked).toEqual([]);
});

test('a container that ended while nobody looked gives its addresses back a minute later', async () => {
  await containers.takeAddress(both, undefined);
  asked = [];
  containers.look();
  await pass(100);
  // The engine was not heard yet.
  expect(asked).toEqual([]);
  containers.note([]);
  await pass(55);
  expect(asked).toEqual([]);
  await pass(10);
  expect(asked).toEqual([['detach', 'task2']]);
});
