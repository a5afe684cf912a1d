import { type Instant, messageOf, sanitizeLine } from '../../../base/index.ts';
import type {
  NodeExamination,
  NodeId,
  NodeQuery,
  Preparation,
  Task,
  TaskId,
  TaskTemplate,
} from '../../../model/index.ts';
import type { Commit, View } from '../../../store/index.ts';
import {
  awaitsSecondCopy,
  currentPreparation,
  needsExamination,
  replaceTask,
  secondCopyDeadline,
  withPreparation,
} from '../../replicas/tasks/index.ts';
import type { JobOutcome, LeaderJob } from '../../runtime/leader-job.ts';
import { MAX_CONCURRENT_PREFETCHES, PREFETCH_TIMEOUT_MS } from './prefetch-job.ts';

const MAX_ERROR_LENGTH = 1_000;
const EXAMINATION_MS = 3_000;

export interface FetchRequest {
  readonly nodeId: NodeId;
  readonly template: TaskTemplate;
  /** The template that runs on that node now. The node needs none of its files again. */
  readonly running: TaskTemplate | undefined;
}

/** Why a node cannot run a task. */
export interface FetchObstacle {
  readonly message: string;
  readonly isTemporary: boolean;
}

/** Has a node fetch the image and the files of a template. It rejects if the node cannot be reached. */
export type FetchForTask = (request: FetchRequest, signal: AbortSignal) => Promise<FetchObstacle | undefined>;

type Examine = (nodeId: NodeId, query: NodeQuery, signal: AbortSignal) => Promise<NodeExamination>;

interface Input {
  /** It is absent if the node is down or has been removed. */
  readonly request?: FetchRequest;
  /** The running task, if it matters whether it listens. */
  readonly examined?: { readonly nodeId: NodeId; readonly taskId: TaskId };
  readonly since: number;
  /** Set while an image lacks its second copy. The input changes when that arrives, which starts the next attempt at once. */
  readonly copyDeadline?: Instant;
}

interface Result {
  readonly obstacle?: FetchObstacle | undefined;
  readonly isSilent?: boolean;
}

/** Has nodes fetch what the replacements of running tasks need. See `prepareReplacement`. A key is the ID of a running task. */
export function preparationJob(fetch: FetchForTask, examine: Examine): LeaderJob<Input, Result> {
  return {
    name: 'preparation',
    timeoutMs: PREFETCH_TIMEOUT_MS,
    backoff: { initialMs: 1_000, maxMs: 30_000 },
    concurrency: MAX_CONCURRENT_PREFETCHES,
    keys: (view) => fetchingTasks(view).map(({ ID }) => ID),
    changedKeys,
    input,
    dueAt: (view, key, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : (input(view, key)?.copyDeadline ?? 0)),
    async perform({ request, examined }, signal) {
      const obstacle = request && (await fetch(request, signal));
      if (obstacle?.isTemporary) throw new Error(obstacle.message);
      if (obstacle !== undefined || examined === undefined) return { obstacle };
      const query = { taskId: examined.taskId, requests: [], publishedPorts: [] };
      const { tasks } = await examine(
        examined.nodeId,
        { tasks: [query], timeoutMs: EXAMINATION_MS, trafficOf: [] },
        signal,
      );
      // A task that its node cannot examine may have clients.
      return { isSilent: typeof tasks[0] === 'object' && tasks[0].isSilent === true };
    },
    record(view, key, outcome, { now }) {
      const task = view.get('task', key);
      const preparation = task && currentPreparation(view, task);
      if (task === undefined || preparation?.State !== 'fetching') return undefined;
      const template = input(view, key)?.request?.template;
      const isFetched = outcome.kind === 'succeeded' && outcome.result.obstacle === undefined;
      if (isFetched && template !== undefined && awaitsSecondCopy(view, template, now)) return undefined;
      const next = afterAttempt(view, preparation, outcome, now);
      return next === preparation ? undefined : replaceTask(task, withPreparation(task, next));
    },
  };
}

/** Returns the templates that a node has been asked to fetch. */
export function templatesToPrepare(view: View, nodeId: NodeId): TaskTemplate[] {
  return fetchingTasks(view).flatMap(({ ID }) => {
    const request = input(view, ID)?.request;
    return request?.nodeId === nodeId ? request.template : [];
  });
}

function fetchingTasks(view: View): Task[] {
  return [...view.find('task', 'is', 'awaitingFetch')];
}

function isLost(view: View, nodeId: NodeId): boolean {
  return (view.get('node', nodeId)?.Status.State ?? 'down') === 'down';
}

function input(view: View, key: string): Input | undefined {
  const task = view.get('task', key);
  const preparation = task && currentPreparation(view, task);
  if (task === undefined || preparation?.State !== 'fetching') return undefined;
  const { NodeID: nodeId, SpecVersion, Since: since } = preparation;
  if (isLost(view, nodeId)) return { since };
  const template = view.template(task.ServiceID, SpecVersion);
  if (template === undefined || template.Image?.State === 'resolving') return undefined;
  const running = nodeId === task.NodeID ? view.template(task.ServiceID, task.Internal.SpecVersion) : undefined;
  const isExamined = needsExamination(view, view.get('service', task.ServiceID));
  const examined = isExamined && task.NodeID !== undefined && { nodeId: task.NodeID, taskId: task.ID };
  const copyDeadline = secondCopyDeadline(view, template);
  const request = { nodeId, template, running };
  return { request, ...(examined && { examined }), since, ...(copyDeadline !== undefined && { copyDeadline }) };
}

function afterAttempt(
  view: View,
  preparation: Extract<Preparation, { State: 'fetching' }>,
  outcome: JobOutcome<Result>,
  now: number,
): Preparation {
  const { SpecVersion, Since, NodeID } = preparation;
  const toLine = (text: string) => sanitizeLine(text).slice(0, MAX_ERROR_LENGTH);
  if (isLost(view, NodeID)) return { State: 'requested', SpecVersion, Since };
  if (outcome.kind === 'failed') {
    const Err = toLine(messageOf(outcome.error));
    return Err === preparation.Err ? preparation : { ...preparation, Err };
  }
  const { obstacle, isSilent } = outcome.result;
  if (obstacle === undefined) return { State: 'done', SpecVersion, Since, NodeID, ...(isSilent && { IsSilent: true }) };
  return { State: 'failed', SpecVersion, Since, NodeID, Err: toLine(obstacle.message), At: now };
}

function* changedKeys({ changes }: Commit, view: View): Iterable<string> {
  for (const { table, id, before, after } of changes)
    if (table === 'task' && (before?.Internal.Preparation ?? after?.Internal.Preparation) !== undefined) yield id;
  const mayAffectOthers = changes.some(({ table }) =>
    ['node', 'service', 'template', 'replicatedImage'].includes(table),
  );
  if (mayAffectOthers) yield* fetchingTasks(view).map(({ ID }) => ID);
}
