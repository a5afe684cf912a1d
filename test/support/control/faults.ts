import fc from 'fast-check';
import { assert } from '../../../src/base/index.ts';
import { isTerminal, type Node, type ServiceId } from '../../../src/model/index.ts';
import type { Transaction } from '../../../src/store/index.ts';
import type { World } from './world.ts';

/** `gone`: removed for good, and another machine in its place. */
const nodeTroubles = ['drain', 'pause', 'down', 'back', 'gone'] as const;
type NodeTrouble = (typeof nodeTroubles)[number];

/** What befalls a service that nobody asked for. */
export type Trouble =
  | { readonly kind: NodeTrouble; readonly node: number }
  /** A running task ends by itself. */
  | { readonly kind: 'end'; readonly task: number; readonly exitCode: number }
  | { readonly kind: 'leader' }
  /** From here on, about one in `oneIn` transactions comes to nothing; 0 = none. */
  | { readonly kind: 'conflicts'; readonly oneIn: number }
  /** No entry can hold the next `count` transactions that create tasks or write the service. */
  | { readonly kind: 'unwritable'; readonly count: number };

export const anyTrouble: fc.Arbitrary<Trouble> = fc.oneof(
  fc.record({ kind: fc.constantFrom(...nodeTroubles), node: fc.nat(2) }),
  fc.record({ kind: fc.constant('end' as const), task: fc.nat(7), exitCode: fc.nat(1) }),
  fc.record({ kind: fc.constant('leader' as const) }),
  fc.record({ kind: fc.constant('conflicts' as const), oneIn: fc.constantFrom(0, 2, 3) }),
  fc.record({ kind: fc.constant('unwritable' as const), count: fc.integer({ min: 1, max: 3 }) }),
);

/** Deeds of a kind, with some time after each. */
export function anyPlan<T>(deed: fc.Arbitrary<T>) {
  return fc.array(fc.record({ deed, thenSeconds: fc.constantFrom<number[]>(0, 0.3, 1, 7) }), { maxLength: 15 });
}

export function befall(world: World, id: ServiceId, trouble: Trouble): void {
  switch (trouble.kind) {
    case 'end': {
      const running = world.running(id);
      const task = running[trouble.task % Math.max(1, running.length)];
      if (task !== undefined) world.agents.end(task, trouble.exitCode);
      return;
    }
    case 'leader':
      world.changeLeader();
      return;
    case 'conflicts':
      world.loses = () => trouble.oneIn > 0 && world.random.below(trouble.oneIn) === 0;
      return;
    case 'unwritable': {
      let left = trouble.count;
      world.refuses = (transaction) => left > 0 && isLarge(transaction) && left-- > 0;
      return;
    }
    default:
      troubleNode(world, [...world.view.list('node')][trouble.node], trouble.kind);
  }
}

/** Whether it writes what has no limit of its own. */
function isLarge({ changes }: Transaction): boolean {
  return changes.some(
    (change) => change.kind === 'put' && (change.table === 'service' || change.object.Version.Index === 0),
  );
}

/** What befalls a node, and its return. */
function troubleNode(world: World, node: Node | undefined, kind: NodeTrouble): void {
  if (node === undefined) return;
  if (kind === 'drain' || kind === 'pause') world.setAvailability(node.ID, kind);
  else if (kind === 'down') {
    world.agents.powerOff(node.ID);
    world.setState(node.ID, 'down');
  } else if (kind === 'gone') {
    world.agents.powerOff(node.ID);
    world.removeNode(node.ID);
    world.addNode();
  } else {
    world.setAvailability(node.ID, 'active');
    world.setState(node.ID, 'ready');
    world.agents.powerOn(node.ID);
  }
}

/** All trouble is over, and there is time to come to rest. Nothing stands on nodes that are gone then. */
export function recover(world: World): void {
  world.loses = () => false;
  world.refuses = () => false;
  for (const node of [...world.view.list('node')]) troubleNode(world, node, 'back');
  world.run(200);
  for (const { ID, NodeID, Status } of world.view.list('task'))
    assert(
      NodeID === undefined || isTerminal(Status.State) || world.view.get('node', NodeID) !== undefined,
      'a task is given up with its node',
      { id: ID, state: Status.State, events: world.events },
    );
}
