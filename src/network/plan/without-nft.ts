import type { NetworkFact } from '../../model/index.ts';
import { type Relay, relayOf } from '../ports/backends.ts';
import { aloneItems } from './default-bridge.ts';
import type { Item } from './items.ts';
import { knownNetworks, type Self } from './build-desired-state.ts';
import type { AloneTask, KnownNetworks, OwnTasks } from './desired-state.ts';
import { linkOf, MACHINE } from './names.ts';
import type { NodePlan } from './plan.ts';

/** What follows for a node without nft from all that it was told: it is in no network, each task is alone, and its keeper passes ports on. */
export function knownWithoutNft(facts: Iterable<NetworkFact>, self: Self, own: OwnTasks): KnownNetworks {
  return { ...knownNetworks([], self, own), relay: relayOf(facts, self.nodeId, ({ ID }) => own.alone.get(ID)) };
}

/** A link to each task and nothing else: no rules, and no forwarding, for nothing would hide tasks behind the machine. */
export function planWithoutNft({ alone }: KnownNetworks): NodePlan {
  const sorted = alone.toSorted((a, b) => (a.id < b.id ? -1 : 1));
  return new Map([
    [MACHINE, sorted.flatMap((task) => [...aloneItems(task).machine, ...guardsOf(task)])],
    ...sorted.map((task) => [task.namespace, aloneItems(task).task] as const),
  ]);
}

/** What switches can do of that which rules see to elsewhere. */
function guardsOf({ id }: AloneTask): readonly Item[] {
  const device = linkOf(id);
  return [
    // A task could pass for the machine's router.
    { kind: 'setting', name: `ipv6/conf/${device}/disable_ipv6`, value: '1' },
    // Also where the machine forwards for others.
    { kind: 'setting', name: `ipv4/conf/${device}/forwarding`, value: '0' },
    { kind: 'setting', name: `ipv4/conf/${device}/rp_filter`, value: '1' },
  ];
}

/** All that the keeper passes on. A port that a task has for itself stays its own when all nodes come to publish it. */
export function wholeRelay({ relay, hostPorts }: KnownNetworks): Relay | undefined {
  const ofTasks = hostPorts.map(({ protocol, published, address: host, target: port }) => [
    `${protocol}/${published}`,
    { own: [{ host, port }], others: [] },
  ]);
  return relay && { ...relay, ports: { ...relay.ports, ...Object.fromEntries(ofTasks) } };
}
