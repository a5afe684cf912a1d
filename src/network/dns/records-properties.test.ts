import fc from 'fast-check';
import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { asked } from '../../../test/support/network/dns.ts';
import {
  type NetworkFact,
  type NetworkId,
  type NodeId,
  networkFactKey,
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

/** All facts that there may be, each there or not, and in one of two forms. */
const possible: readonly (readonly NetworkFact[])[] = networks.flatMap((Network) => [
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
  ...services.flatMap((ID): readonly (readonly NetworkFact[])[] => [
    [[], [`${addressOf(Network, ID, 9)}/24`]].map((VirtualIPs) => {
      return { Kind: 'service', Network, ID, Names: [ID, 'any'], VirtualIPs, Balance: 'random', Ports: [] };
    }),
    ...numbers.map((Slot) =>
      [true, false].map((IsServing): NetworkFact => {
        const more = { NodeID: nodeId, Interface: Number(Network), Addresses: [`${addressOf(Network, ID, Slot)}/24`] };
        return { Kind: 'task', Network, ID: idOf(ID, Slot), ServiceID: ID, Slot, IsServing, ...more };
      }),
    ),
  ]),
]);

const states = fc.array(
  fc.tuple(...possible.map((forms) => fc.option(fc.constantFrom(...forms)))).map((facts) => {
    const there = facts.filter((fact) => fact !== null);
    return new Map(there.map((fact) => [networkFactKey(fact), fact]));
  }),
  { minLength: 1, maxLength: 4 },
);

const questions = [...services, 'any'].flatMap((name) => [name, `tasks.${name}`]);
const ownNames = services.flatMap((service) => numbers.map((slot) => `${service}.${slot}.${idOf(service, slot)}`));

test('whatever happened before, nobody is told of what is not there now, nor of networks of others', () => {
  fc.assert(
    fc.property(states, (steps) => {
      const resolver = new Resolver({ clock: new ManualClock(), servers: async () => [] });
      let before = new Map<string, NetworkFact>();
      for (const [at, facts] of steps.entries()) {
        const changed = [...facts].flatMap(([key, fact]) => (before.get(key) === fact ? [] : [fact]));
        const gone = [...before.keys()].filter((key) => !facts.has(key));
        resolver.know({ nodeId, isWhole: at === 0, changed, gone });
        before = facts;
      }
      const anew = new Resolver({ clock: new ManualClock(), servers: async () => [] });
      anew.know({ nodeId, isWhole: true, changed: [...before.values()].reverse(), gone: [] });
      const asking = clientsOf([...before.values()]);
      const all = asking.flatMap((client) => [...questions, ...ownNames].map((name) => ({ ...client, name })));
      const [ask, askAnew] = [asked(resolver), asked(anew)];
      const answers = all.map(({ address, name }) => [ask(address, name)].flat());
      expect(answers).toEqual(all.map(({ address, name }) => [askAnew(address, name)].flat()));
      const isWrong = (address: string, at: number) => address !== 'NXDOMAIN' && !all[at]?.mayFind.has(address);
      expect(all.filter((_, at) => answers[at]?.some((address) => isWrong(address, at)))).toEqual([]);
    }),
    { numRuns: 50 },
  );
});

/** The tasks that ask, each with all that there is in its networks. */
function clientsOf(facts: readonly NetworkFact[]) {
  const tasks = facts.filter((fact) => fact.Kind === 'task');
  return tasks.map(({ ID, Addresses: [address = ''] }) => {
    const own = new Set(tasks.filter((task) => task.ID === ID).map(({ Network }) => Network));
    const mayFind = new Set(facts.filter(({ Network }) => own.has(Network)).flatMap(addressesToFind));
    return { address: address.replace('/24', ''), mayFind };
  });
}

function addressesToFind(fact: NetworkFact): readonly string[] {
  const texts =
    fact.Kind === 'service' ? fact.VirtualIPs : fact.Kind === 'task' && fact.IsServing ? fact.Addresses : [];
  return texts.map((text) => text.replace('/24', ''));
}
