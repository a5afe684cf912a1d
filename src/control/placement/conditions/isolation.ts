import { type Node, type NodeId, unreachablePeersOf } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import type { Loop } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';

/** If only one peer does not respond, the fault may be at either end. */
const MIN_UNREACHABLE_PEERS = 2;

/**
 * Creates the loop that finds the nodes whose data path is broken. A node cannot decide this alone, because it does not
 * know whether its peers are down.
 *
 * Only a node's own report counts against it. A worker therefore cannot take another node out of scheduling, either by
 * reporting it or by ignoring its probes.
 */
export function isolationLoop(): Loop {
  const nodes = new Worklist<NodeId>('isolation');
  /** Set when a possible peer or the feature level has changed. */
  let mustCheckAll = false;
  return {
    name: 'isolation',
    start(view) {
      nodes.clear();
      mustCheckAll = false;
      return eachInSteps(view.list('node'), (node) => {
        if (node.Internal.IsIsolated === true || reachesNoPeer(node)) nodes.mark(node.ID);
      });
    },
    mark({ changes }) {
      for (const { table, before, after } of changes) {
        if (table === 'cluster') mustCheckAll = true;
        if (table !== 'node') continue;
        if (after !== undefined && (after.Internal.IsIsolated === true || reachesNoPeer(after))) nodes.mark(after.ID);
        if (isWitness(before) !== isWitness(after)) mustCheckAll = true;
      }
    },
    reconcile(view, context) {
      if (mustCheckAll)
        for (const node of view.find('node', 'has', 'unreachablePeers')) if (reachesNoPeer(node)) nodes.mark(node.ID);
      mustCheckAll = false;
      const out: Transaction[] = [];
      nodes.decide(context, out, (id) => decideIsolation(view, view.get('node', id)));
      return out;
    },
    nextDeadline: () => nodes.nextDeadline(),
  };
}

function decideIsolation(view: View, node: Node | undefined): Decision {
  if (node === undefined) return settled;
  const peers = new Set(unreachablePeersOf(node)?.Nodes);
  const witnesses = [...peers].filter((id) => isWitness(view.get('node', id)));
  const isIsolated = reachesNoPeer(node) && witnesses.length >= MIN_UNREACHABLE_PEERS;
  const { IsIsolated: wasIsolated = false, ...internal } = node.Internal;
  if (isIsolated === wasIsolated) return settled;
  const Internal = isIsolated ? { ...internal, IsIsolated: true as const } : internal;
  return { transactions: [putIfUnchanged('node', { ...node, Internal })] };
}

function reachesNoPeer(node: Node): boolean {
  const report = unreachablePeersOf(node);
  return report?.ReachesNone === true && new Set(report.Nodes).size >= MIN_UNREACHABLE_PEERS;
}

/** Reports whether a node should respond to probes. Its silence then says something about the node that probes it. */
function isWitness(node: Node | undefined): boolean {
  return node?.Status.State === 'ready' && !reachesNoPeer(node);
}
