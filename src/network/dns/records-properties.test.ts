import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { createLookup } from '../../../test/support/network/dns.ts';
import {
  type EndpointRecord,
  endpointRecordKey,
  type NetworkId,
  type NodeId,
  type ServiceId,
  type TaskId,
} from '../../model/index.ts';
import { Resolver } from './resolver.ts';

const nodeId = 'here' as NodeId;
const networks = ['1', '2'] as NetworkId[];
const services = ['web', 'shop'] as ServiceId[];
const numbers = [1, 2, 3];
const idOf = (service: string, number: number) => `${service}${number}`.padStart(25, '0') as TaskId;
const addressOf = (network: string, service: string, number: number) =>
  `10.0.${network}.${services.indexOf(service as ServiceId) * 10 + number}`;

/** Every possible record with its variants. A generated state has at most one variant of each. */
const possible: readonly (readonly EndpointRecord[])[] = networks.flatMap((Network) => [
  [
    {
      Kind: 'network',
      Network,
      VxlanID: 4097,
      DataPathPort: 4789,
      Name: 'demo',
      Subnets: [`10.0.${Network}.0/24`],
      Internal: true,
      Ingress: false,
    },
  ],
  ...services.flatMap((ID): readonly (readonly EndpointRecord[])[] => [
    [[], [`${addressOf(Network, ID, 9)}/24`]].map((VirtualIPs) => {
      return { Kind: 'service', Network, ID, Names: [ID, 'any'], VirtualIPs, Balance: 'random', Ports: [] };
    }),
    ...numbers.map((Slot) =>
      [true, false].map((IsServing): EndpointRecord => {
        const more = { NodeID: nodeId, Interface: Number(Network), Addresses: [`${addressOf(Network, ID, Slot)}/24`] };
        return { Kind: 'task', Network, ID: idOf(ID, Slot), ServiceID: ID, Slot, IsServing, ...more };
      }),
    ),
  ]),
]);

const states = fc.array(
  fc.tuple(...possible.map((variants) => fc.option(fc.constantFrom(...variants)))).map((records) => {
    const present = records.filter((record) => record !== null);
    return new Map(present.map((record) => [endpointRecordKey(record), record]));
  }),
  { minLength: 1, maxLength: 4 },
);

const serviceNames = [...services, 'any'].flatMap((name) => [name, `tasks.${name}`]);
const taskNames = services.flatMap((service) => numbers.map((slot) => `${service}.${slot}.${idOf(service, slot)}`));

test('never resolves to removed records or to other networks, after any sequence of updates', async () => {
  await fc.assert(
    fc.property(states, (steps) => {
      const resolver = new Resolver({ clock: new ManualClock(), servers: async () => [] });
      let before = new Map<string, EndpointRecord>();
      for (const [index, records] of steps.entries()) {
        const changed = [...records].flatMap(([key, record]) => (before.get(key) === record ? [] : [record]));
        const removed = [...before.keys()].filter((key) => !records.has(key));
        resolver.update({ nodeId, isFull: index === 0, changed, removed });
        before = records;
      }
      const fresh = new Resolver({ clock: new ManualClock(), servers: async () => [] });
      fresh.update({ nodeId, isFull: true, changed: [...before.values()].reverse(), removed: [] });
      const clients = clientsOf([...before.values()]);
      const all = clients.flatMap((client) => [...serviceNames, ...taskNames].map((name) => ({ ...client, name })));
      const [resolve, resolveFresh] = [createLookup(resolver), createLookup(fresh)];
      const answers = all.map(({ address, name }) => [resolve(address, name)].flat());
      expect(answers).toEqual(all.map(({ address, name }) => [resolveFresh(address, name)].flat()));
      const isWrong = (address: string, index: number) => address !== 'NXDOMAIN' && !all[index]?.allowed.has(address);
      expect(all.filter((_, index) => answers[index]?.some((address) => isWrong(address, index)))).toEqual([]);
    }),
    { numRuns: 50 },
  );
});

/** Returns the querying tasks, each with the addresses that it may resolve. */
function clientsOf(records: readonly EndpointRecord[]) {
  const tasks = records.filter((record) => record.Kind === 'task');
  return tasks.map(({ ID, Addresses: [address = ''] }) => {
    const joined = new Set(tasks.filter((task) => task.ID === ID).map(({ Network }) => Network));
    const allowed = new Set(records.filter(({ Network }) => joined.has(Network)).flatMap(resolvableAddresses));
    return { address: address.replace('/24', ''), allowed };
  });
}

function resolvableAddresses(record: EndpointRecord): readonly string[] {
  const texts =
    record.Kind === 'service' ? record.VirtualIPs : record.Kind === 'task' && record.IsServing ? record.Addresses : [];
  return texts.map((text) => text.replace('/24', ''));
}
