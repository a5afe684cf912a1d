/** Takes each clone through its stages, and removes what it has created when it has ended. */
import { type Instant, plainMessageOf, RucheError } from '../../../base/index.ts';
import {
  CLONE_LEASE_MS,
  type Clone,
  isShuttingDown,
  type Node,
  nameOf,
  type StoredStack,
  stackId,
} from '../../../model/index.ts';
import type { Changed, Transaction, View } from '../../../store/index.ts';
import { operationCancellation } from '../../data/operations/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import { unchanged } from '../../runtime/writes.ts';
import { isRemoved, latestRecord, planDeployment, unrestrictedCaller } from '../../stacks/deployment/index.ts';
import { activeDumpRestores, activeOperations } from '../../volumes/records/index.ts';
import { lastVerdictOf } from './drill-schedule.ts';
import { cloneEnd, clonesOf, isActive } from './records.ts';
import { nextStageWrite } from './stages.ts';
import { concludeStage, describeFailure, firstFailureOf } from './verdict.ts';

/** How often a stage is examined, in milliseconds. A user is waiting for it, and a clone has few tasks. */
const STEP_INTERVAL_MS = 50;
/** How often any other clone is examined, for its lease, its nodes or its removal. */
const WATCH_INTERVAL_MS = 1_000;
/** A record stays for at least this long after its end, so that its client can read the outcome. */
const MIN_RECORD_MS = 60_000;
/** The number of results of rehearsals, and of drills, that a stack keeps. */
const KEPT_RESULTS = 10;
/** The key of the records whose stacks have been removed. A new stack with that name must not inherit them. */
const ORPHANS = 'orphans';
/** The key that is marked when a node is lost. A clone must end before its tasks stop, so that its client can report the cause. */
const LOST_NODES = 'lost-nodes';

const mayEndStack = ({ table, after }: Changed) => (table === 'stack' || table === 'service') && after === undefined;
const losesNode = ({ table, before, after }: Changed) =>
  table === 'node' && describeLoss(before) === undefined && describeLoss(after) !== undefined;

export function cloneLoop(): Loop {
  const clones = new Worklist<string>('clone');
  /** No client can renew a lease while there is no leader, so a new leader gives each clone a full one. */
  let graceEndsAt: Instant | undefined;

  const decide = (view: View, id: string, context: LoopContext): Decision => {
    const { now } = context;
    if (id === LOST_NODES) {
      const transactions = [...view.list('clone')].filter(isActive).flatMap((clone) => {
        const loss = findLostNode(view, clone);
        return loss === undefined ? [] : cloneEnd(clone, 'canceled', loss, now);
      });
      return { transactions };
    }
    if (id === ORPHANS) {
      const stacks = new Set(Array.from(view.list('clone'), ({ Spec }) => Spec.Stack));
      const removed = [...stacks].filter((name) => !hasStack(view, name));
      return { transactions: removed.flatMap((name) => expiredRecords(view, name, now)).map(recordRemoval) };
    }
    const clone = view.get('clone', id);
    if (clone === undefined) return settled;
    graceEndsAt ??= now + CLONE_LEASE_MS;
    if (!isActive(clone)) return cleanUp(view, clone, context);
    const { ExpiresAt = Number.POSITIVE_INFINITY } = clone.Internal;
    const hasExpired = now >= Math.max(ExpiresAt, graceEndsAt);
    const write = hasExpired
      ? cloneEnd(clone, 'canceled', 'its client stopped responding', now)
      : advance(view, clone, context);
    if (write !== undefined) return { transactions: [write], more: true };
    const isStepping = clone.Status.State === 'deploying' || clone.Status.State === 'preparing';
    return { transactions: [], recheckAt: now + (isStepping ? STEP_INTERVAL_MS : WATCH_INTERVAL_MS) };
  };

  const loop = keyedLoop({
    name: 'clone',
    keys: clones,
    start(view) {
      graceEndsAt = undefined;
      return eachInSteps(view.list('clone'), ({ ID }) => clones.mark(ID));
    },
    mark(changed) {
      if (changed.table === 'clone') clones.mark(changed.id);
      else if (mayEndStack(changed)) clones.mark(ORPHANS);
      else if (losesNode(changed)) clones.mark(LOST_NODES);
    },
    decide,
  });
  return { ...loop, dependsOn: (changed) => changed.table === 'clone' || mayEndStack(changed) || losesNode(changed) };
}

function advance(view: View, clone: Clone, context: LoopContext): Transaction | undefined {
  const { now } = context;
  const { State, Stage } = clone.Status;
  const stack = view.get('stack', stackId(clone.Spec.Name));
  const isDeployed = Stage > 0 || (State !== 'requested' && State !== 'preparing');
  const loss = findLostNode(view, clone) ?? (isDeployed ? findRemoval(stack) : undefined);
  if (loss !== undefined) return cloneEnd(clone, 'canceled', loss, now);
  if (State === 'deploying' && stack !== undefined) return concludeStage(view, clone, stack, now);
  // The rollback of a failed stage must end before the next one starts.
  if (State !== 'preparing' || (stack !== undefined && stack.Deployment.Phase !== 'ended')) return undefined;
  // After an election, a node is not ready until it reconnects or counts as down. A stage that was planned in that time
  // would be refused, and `--yes` would then deploy the release without its rehearsal.
  const nodeIds = Object.values(clone.Internal.Nodes ?? {});
  if (nodeIds.some((id) => view.get('node', id)?.Status.State !== 'ready')) return undefined;
  try {
    return nextStageWrite(view, clone, context);
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    const failure = firstFailureOf(clone);
    if (failure !== undefined) return cloneEnd(clone, 'failed', describeFailure(failure), now);
    return cloneEnd(clone, 'inconclusive', plainMessageOf(error), now);
  }
}

function findLostNode(view: View, { Internal }: Clone): string | undefined {
  const losses = Object.values(Internal.Nodes ?? {}).map((id) => describeLoss(view.get('node', id)));
  return losses.find((loss) => loss !== undefined);
}

/** Returns why a node can no longer run a clone. A clone never moves, so that it cannot keep a drain or a reboot waiting. */
function describeLoss(node: Node | undefined): string | undefined {
  if (node === undefined) return 'its node was removed';
  if (node.Status.State === 'down') return `its node ${nameOf('node', node)} is down`;
  const isLeaving = node.Spec.Availability === 'drain' || isShuttingDown(node);
  return isLeaving ? `its node ${nameOf('node', node)} is being drained or shut down` : undefined;
}

/** A user can remove the stack of a clone. */
function findRemoval(stack: StoredStack | undefined): string | undefined {
  if (stack !== undefined && !isRemoved(stack)) return undefined;
  const user = stack && latestRecord(stack).User;
  return user === undefined ? 'it was removed' : `it was removed by ${user}`;
}

/** Starts the removal of the clone's stack, which `previewRemovalJob` completes. It then expires the record. */
function cleanUp(view: View, clone: Clone, context: LoopContext): Decision {
  const { now, random } = context;
  const { Name } = clone.Spec;
  const stack = view.get('stack', stackId(Name));
  const hasObjects = (['network', 'secret', 'config'] as const).some(
    (table) => [...view.find(table, 'stack', Name)].length > 0,
  );
  const recheckAt = now + WATCH_INTERVAL_MS;
  // A stack cannot be removed while it loads a dump.
  if (activeDumpRestores(view).some(({ Spec }) => Spec.Stack === Name))
    return { transactions: restoreCancellations(view, Name, context), recheckAt };
  if (stack === undefined ? hasObjects : !isRemoved(stack)) {
    const inputs = { now, random, caller: unrestrictedCaller(clone.Spec.User) };
    const { transaction } = planDeployment(view, { kind: 'removal', stack: Name }, inputs).submission;
    return { transactions: transaction === undefined ? [] : [transaction], recheckAt };
  }
  if (stack !== undefined) return { transactions: restoreCancellations(view, Name, context), recheckAt };

  const { EndedAt = now } = clone.Status;
  if (now < EndedAt + MIN_RECORD_MS) return { transactions: [], recheckAt: EndedAt + MIN_RECORD_MS };
  return { transactions: expiredRecords(view, clone.Spec.Stack, now).map(recordRemoval) };
}

function recordRemoval(record: Clone): Transaction {
  return { preconditions: [unchanged('clone', record)], changes: [{ kind: 'remove', table: 'clone', id: record.ID }] };
}

/** The volumes are deleted only when no operation writes to them, and the restore of a large backup can take hours. */
function restoreCancellations(view: View, stack: string, context: LoopContext): Transaction[] {
  const operations = activeOperations(view).filter(({ Spec }) => Spec.Stack === stack);
  return operations.flatMap((operation) => {
    try {
      return operationCancellation(view, operation, true, context);
    } catch (error) {
      // Such an operation is in one of its last phases, and ends by itself.
      if (error instanceof RucheError && error.code === 'volume-operation-not-cancelable') return [];
      throw error;
    }
  });
}

/** Returns the records that are no longer needed. The last drill with a verdict stays, because the status depends on it. */
function expiredRecords(view: View, stack: string, now: Instant): Clone[] {
  const all = clonesOf(view, stack);
  const isDeleted = ({ Spec, Status: { EndedAt = now } }: Clone) =>
    now >= EndedAt + MIN_RECORD_MS && view.get('stack', stackId(Spec.Name)) === undefined;
  const newest = (purpose: Clone['Spec']['Purpose']) =>
    all.filter(({ Spec }) => Spec.Purpose === purpose).slice(-KEPT_RESULTS);
  const kept = hasStack(view, stack) ? [...newest('rehearsal'), ...newest('drill'), lastVerdictOf(all)] : [];
  return all.filter((clone) => isDeleted(clone) && !kept.includes(clone));
}

function hasStack(view: View, name: string): boolean {
  return view.get('stack', stackId(name)) !== undefined || [...view.find('service', 'stack', name)].length > 0;
}
