import type { Instant } from '../../base/index.ts';
import { type DesiredState, isJob, type Node, newId, type Service, type Task, type TaskId } from '../../model/index.ts';
import { type Change, MAX_CHANGES, type Transaction } from '../../store/index.ts';
import type { LoopContext } from '../runtime/loop.ts';
import type { Place } from './slot.ts';
import { specUnchanged, timestampOf } from './write.ts';

/** What keeps a replacement from starting: it waits prepared on its node, at desired `ready`. */
export interface Hold {
  readonly startAt: Instant;
  readonly startAfter?: TaskId | undefined;
  readonly startBy?: Instant | undefined;
}

export interface NewTask {
  readonly place: Place;
  /** Without one the task is wanted running at once. */
  readonly hold?: Hold | undefined;
  /** Made by a roll-out, and counts for its failures. */
  readonly byUpdate?: boolean;
}

/** What a task of this service is told once nothing holds it: a job's is to come to its end. */
export function startedState(service: Service): DesiredState {
  return isJob(service.Spec) ? 'complete' : 'running';
}

/** Creates the task of a service whose slots are nodes, on one of them. */
export function createOnNode(
  service: Service,
  { ID: id }: Node,
  hold: Hold | undefined,
  context: LoopContext,
): Transaction {
  const place: Place = { kind: 'node', nodeId: id };
  return {
    preconditions: [specUnchanged(service), { kind: 'exists', table: 'node', id }],
    changes: [createTask(service, { place, hold }, context)],
  };
}

/** Networks of a service from which on fewer of its tasks are created at once: its part in each takes up to 130 bytes of the log. */
const FEW_NETWORKS = 25;

/** Creates tasks of a service, whatever becomes of the others: in transactions that an entry can hold once the tasks have addresses. */
export function createTogether(service: Service, creations: readonly Change[]): readonly Transaction[] {
  const networks = service.Spec.TaskTemplate?.Networks?.length ?? 0;
  const size = Math.max(1, Math.floor(MAX_CHANGES / (1 + Math.floor(networks / FEW_NETWORKS))));
  const transactions: Transaction[] = [];
  for (let from = 0; from < creations.length; from += size)
    transactions.push({ preconditions: [specUnchanged(service)], changes: creations.slice(from, from + size) });
  return transactions;
}

/** The change that creates a task of the service's current spec, in state `new`. A global service's task comes with its node. */
export function createTask(service: Service, { place, hold, byUpdate }: NewTask, context: LoopContext): Change {
  const at = timestampOf(context.now);
  const desired: DesiredState = hold === undefined ? startedState(service) : 'ready';
  const task: Task = {
    ID: newId(context.random) as TaskId,
    Version: { Index: 0 },
    CreatedAt: at,
    UpdatedAt: at,
    ServiceID: service.ID,
    Slot: place.kind === 'slot' ? place.slot : 0,
    ...(place.kind === 'node' ? { NodeID: place.nodeId } : {}),
    Status: { Timestamp: at, State: 'new', Message: 'created' },
    DesiredState: desired,
    ...(service.JobStatus === undefined ? {} : { JobIteration: service.JobStatus.JobIteration }),
    Internal: {
      Revision: 0,
      SpecVersion: service.Internal.SpecVersion,
      AppliedAt: context.now,
      ...(hold === undefined ? {} : { StartAt: hold.startAt }),
      ...(hold?.startAfter === undefined ? {} : { StartAfter: hold.startAfter }),
      ...(hold?.startBy === undefined ? {} : { StartBy: hold.startBy }),
      ...(byUpdate === true ? { ByUpdate: true } : {}),
      ...(service.JobStatus !== undefined && place.kind === 'slot' ? { HasSlot: true } : {}),
    },
  };
  return { kind: 'put', table: 'task', object: task };
}
