import * as fc from 'fast-check';
import { assert } from '../../../src/base/index.ts';
import { isTerminal, type Node, type ServiceId } from '../../../src/model/index.ts';
import type { Transaction } from '../../../src/store/index.ts';
import type { World } from './world.ts';

/** `replace` removes the node permanently and adds a new one. */
const nodeFaults = ['drain', 'pause', 'down', 'restore', 'replace'] as const;
type NodeFault = (typeof nodeFaults)[number];

/** A fault that a property test can inject. */
export type Fault =
  | { readonly kind: NodeFault; readonly node: number }
  /** A running task exits on its own. */
  | { readonly kind: 'end'; readonly task: number; readonly exitCode: number }
  | { readonly kind: 'leader' }
  /** From now on, about one in `oneIn` transactions fails with a conflict. 0 disables conflicts. */
  | { readonly kind: 'conflicts'; readonly oneIn: number }
  /** The next `count` transactions that create tasks or write the service are too large for a Raft log entry. */
  | { readonly kind: 'unwritable'; readonly count: number };

export const anyFault: fc.Arbitrary<Fault> = fc.oneof(
  fc.record({ kind: fc.constantFrom(...nodeFaults), node: fc.nat(2) }),
  fc.record({ kind: fc.constant('end' as const), task: fc.nat(7), exitCode: fc.nat(1) }),
  fc.record({ kind: fc.constant('leader' as const) }),
  fc.record({ kind: fc.constant('conflicts' as const), oneIn: fc.constantFrom(0, 2, 3) }),
  fc.record({ kind: fc.constant('unwritable' as const), count: fc.integer({ min: 1, max: 3 }) }),
);

/** Generates a sequence of actions, each followed by a delay. */
export function anyPlan<T>(action: fc.Arbitrary<T>) {
  return fc.array(fc.record({ action, thenSeconds: fc.constantFrom<number[]>(0, 0.3, 1, 7) }), { maxLength: 15 });
}

/** Applies a fault to the world. */
export function injectFault(world: World, id: ServiceId, fault: Fault): void {
  switch (fault.kind) {
    case 'end': {
      const running = world.running(id);
      const task = running[fault.task % Math.max(1, running.length)];
      if (task !== undefined) world.agents.exit(task, fault.exitCode);
      return;
    }
    case 'leader':
      world.changeLeader();
      return;
    case 'conflicts':
      world.shouldDrop = () => fault.oneIn > 0 && world.random.below(fault.oneIn) === 0;
      return;
    case 'unwritable': {
      let remaining = fault.count;
      world.shouldReject = (transaction) => remaining > 0 && isLarge(transaction) && remaining-- > 0;
      return;
    }
    default:
      injectNodeFault(world, [...world.view.list('node')][fault.node], fault.kind);
  }
}

/** Reports whether a transaction writes objects of unbounded size. */
function isLarge({ changes }: Transaction): boolean {
  return changes.some(
    (change) => change.kind === 'put' && (change.table === 'service' || change.object.Version.Index === 0),
  );
}

/** Injects a node fault, or restores the node. */
function injectNodeFault(world: World, node: Node | undefined, kind: NodeFault): void {
  if (node === undefined) return;
  if (kind === 'drain' || kind === 'pause') world.setAvailability(node.ID, kind);
  else if (kind === 'down') {
    world.agents.powerOff(node.ID);
    world.setState(node.ID, 'down');
  } else if (kind === 'replace') {
    world.agents.powerOff(node.ID);
    world.removeNode(node.ID);
    world.addNode();
  } else {
    world.setAvailability(node.ID, 'active');
    world.setState(node.ID, 'ready');
    world.agents.powerOn(node.ID);
  }
}

/** Clears all faults, lets the cluster converge, and asserts that no active task remains on a removed node. */
export function recover(world: World): void {
  world.shouldDrop = () => false;
  world.shouldReject = () => false;
  for (const node of [...world.view.list('node')]) injectNodeFault(world, node, 'restore');
  world.run(200);
  for (const { ID, NodeID, Status } of world.view.list('task'))
    assert(
      NodeID === undefined || isTerminal(Status.State) || world.view.get('node', NodeID) !== undefined,
      'a task on a removed node must be in a terminal state',
      { id: ID, state: Status.State, events: world.events },
    );
}
