/** Derives history records from commits. Every manager derives the same records, with the same IDs. */

import { formatList, formatMs, formatTimestamp, maskPasswords, plural, sanitizeLine } from '../base/index.ts';
import {
  describeDrilledBackup,
  describeSource,
  type HistoryEntry,
  type HistoryRecord,
  parseReplica,
} from '../contract/index.ts';
import { stackOf, stackOfTask, timeOfDay } from '../control/index.ts';
import {
  type Clone,
  commandFailure,
  conditionsOf,
  conditionTraits,
  describeKill,
  describeVolumes,
  equalCanonical,
  errorReasonOf,
  exitCodeOf,
  hasCompleted,
  imageReferenceOf,
  isExitReason,
  isInProgress,
  isTerminal,
  type Node,
  nameOf,
  pinDigest,
  pinOf,
  type RevisionRecord,
  restartPolicy,
  type Service,
  type ServiceImage,
  type ServiceSpec,
  type StoredStack,
  type Task,
  type TaskTemplate,
  type UpdateState,
  type VolumeOperation,
  volumesOfOperation,
} from '../model/index.ts';
import { type Changed, type Commit, templateKey, type View } from '../store/index.ts';

const MAX_MESSAGE_CHARACTERS = 1_000;
/** The limit for images and stack labels. No grant can name a stack that is this long. */
const MAX_NAME_CHARACTERS = 300;
/** Only this much of an error decides whether two failures have the same cause. */
const MAX_CAUSE_CHARACTERS = 120;
const IDS_AND_NUMBERS = /\w{25,}|\d+/g;

type Details = Omit<HistoryEntry, 'ID' | 'Time' | 'Count'>;
type Summary = Pick<Details, 'Action' | 'Severity' | 'Message'>;

export interface Failure {
  readonly record: HistoryRecord;
  readonly task: Task;
  /** The exit code and the error, without the IDs and numbers that differ between attempts. */
  readonly cause: string;
  readonly hasLog: boolean;
}

/** Returns the time of day of a commit. */
export function timeOf({ storeTime, clockOffsetMs = 0 }: Pick<Commit, 'storeTime' | 'clockOffsetMs'>): string {
  return new Date(storeTime + clockOffsetMs).toISOString();
}

/** Shortens text that a user, a container or a worker chose, and makes it safe for a terminal. */
export function boundedText(text: string, limit = MAX_MESSAGE_CHARACTERS): string {
  return sanitizeLine((text.length > limit ? `${text.slice(0, limit)}...` : text).toWellFormed());
}

/** Returns the task failures of a commit, and the records of its other changes. `view` is the state directly after it. */
export function deriveRecords(commit: Commit, view: View): { changes: HistoryRecord[]; failures: Failure[] } {
  const changes: HistoryRecord[] = [];
  const failures: Failure[] = [];
  const toRecord = (details: Details, position: number, ordinal: number): HistoryRecord => ({
    ID: `${commit.index}.${position}.${ordinal}`,
    Time: timeOf(commit),
    Count: 1,
    ...details,
    // An error can quote the options of a mount.
    Message: boundedText(maskPasswords(details.Message)),
    // An empty label is no stack. Sanitizing cannot turn a label into a valid name, because names have no spaces.
    ...(details.Stack && { Stack: boundedText(details.Stack, MAX_NAME_CHARACTERS) }),
    Index: commit.index,
  });
  for (const [position, changed] of commit.changes.entries()) {
    if (changed.table !== 'task') {
      changes.push(...describeChange(view, changed).map((details, at) => toRecord(details, position, at)));
      continue;
    }
    const { before, after: task } = changed;
    const ending = task && endingOf(view, before, task);
    if (task === undefined || ending === undefined) continue;
    const failure = describeFailure(view, task, templateOf(commit, view, task), ending);
    if (failure === undefined) continue;
    const { details, cause, hasLog } = failure;
    failures.push({ record: toRecord(details, position, 0), task, cause, hasLog });
  }
  return { changes, failures };
}

function describeChange(view: View, changed: Changed): Details[] {
  if (changed.table === 'service') return describeService(changed.before, changed.after);
  if (changed.table === 'node') return describeNode(changed.before, changed.after);
  if (changed.table === 'stack' && changed.after) return describeStack(changed.before, changed.after);
  if (changed.table === 'volumeOperation' && changed.after)
    return describeFailover(view, changed.before, changed.after);
  if (changed.table === 'clone' && changed.after) return describeDrill(changed.before, changed.after);
  return [];
}

function describeDrill(before: Clone | undefined, { Spec, Status }: Clone): Details[] {
  const { State, StartedAt, EndedAt, Message, Results } = Status;
  if (Spec.Purpose !== 'drill' || EndedAt === undefined || before?.Status.EndedAt !== undefined) return [];
  const outputs = Results.flatMap(({ Service, Output }) =>
    Output.length === 0 ? [] : commandFailure('drill', [Service], Output.join(' ')),
  );
  const parts = [`${describeDrilledBackup(Status)}, after ${formatMs(EndedAt - StartedAt)}`, Message ?? [], ...outputs];
  const otherSeverity = State === 'failed' ? 'error' : 'warning';
  const Severity = State === 'passed' ? 'info' : otherSeverity;
  return [{ Kind: 'drill', Action: State, Severity, Message: parts.flat().join('; '), Stack: Spec.Stack }];
}

/** A failover gives up writes when it promotes the copy, even if its tasks then fail to start. */
function describeFailover(view: View, before: VolumeOperation | undefined, after: VolumeOperation): Details[] {
  const { Source, Target, Stack } = after.Spec;
  const { PromotedAt, CopiedAt } = after.Status;
  const isPromotion = PromotedAt !== undefined && before?.Status.PromotedAt === undefined;
  if (Source.Kind !== 'standby' || !isPromotion || CopiedAt === undefined) return [];
  const { Service } = parseReplica(Source.Replica);
  const [service] = view.byName('service', Service);
  const Volumes = volumesOfOperation(after);
  const loss = `the writes to ${describeVolumes(Volumes)} after ${formatTimestamp(timeOfDay(view, CopiedAt))} are missing`;
  return [
    {
      Kind: 'failover',
      ...warning('failed-over', `from ${Source.Hostname} to ${Target.Hostname}; ${loss}`),
      ...(Stack && { Stack }),
      Service,
      ...(service && { ServiceID: service.ID }),
      Nodes: [Source.Hostname, Target.Hostname],
      Volumes,
      OperationID: after.ID,
    },
  ];
}

type Ending = 'failed' | 'rejected' | 'exited' | 'lost' | 'killed';

/** Returns how a change ends a task, unless the cluster stopped the task on purpose, and it exited in time. */
function endingOf(view: View, before: Task | undefined, after: Task): Ending | undefined {
  // A replacement that could not be prepared is created as rejected.
  if (before === undefined) return after.Status.State === 'rejected' ? 'rejected' : undefined;
  if (isTerminal(before.Status.State)) return undefined;
  const { State } = after.Status;
  if (State === 'failed' || State === 'rejected') return State;
  if (after.Status.Reason === 'killed' && view.get('service', after.ServiceID) !== undefined) return 'killed';
  if (State === 'complete') return after.JobIteration === undefined ? 'exited' : undefined;
  const shouldRun = before.DesiredState === 'running' || before.DesiredState === 'complete';
  const isAbandoned = after.DesiredState === 'shutdown' || State === 'orphaned';
  if (before.Status.State !== 'running' || !shouldRun || !isAbandoned) return undefined;
  const node = view.get('node', after.NodeID ?? '');
  return node === undefined || node.Status.State === 'down' ? 'lost' : undefined;
}

/** The commit that removes the last task of a template also removes the template. */
function templateOf({ changes }: Commit, view: View, { ServiceID, Internal }: Task): TaskTemplate | undefined {
  const current = view.template(ServiceID, Internal.SpecVersion);
  if (current !== undefined) return current;
  const key = templateKey(ServiceID, Internal.SpecVersion);
  for (const changed of changes) if (changed.table === 'template' && changed.id === key) return changed.before;
  return undefined;
}

function describeFailure(view: View, task: Task, template: TaskTemplate | undefined, ending: Ending) {
  // The attachment of a standalone container has no template, and the client of a one-off task reports its result.
  if (template === undefined || template.RunOf !== undefined) return undefined;
  if (hasCompleted({ Labels: template.ServiceLabels }, task)) return undefined;
  if (ending === 'exited' && restartPolicy(template.Spec).condition !== 'any') return undefined;
  const { Message: status, ContainerStatus } = task.Status;
  const node = view.get('node', task.NodeID ?? '');
  const nodeName = (node && nameOf('node', node)) || task.NodeID;
  const error = describeKill(task, template.Spec.ContainerSpec) ?? describeEnding(task, node, ending);
  const hasHealthReport = task.Status.Reason === 'health-check-failed' && status !== error;
  const ExitCode = processExitCode(task, ending);
  const Stack = stackOfTask(view, task, template);
  const details: Details = {
    Kind: 'failure',
    Action: ending,
    Severity: ending === 'killed' ? 'warning' : 'error',
    Message: hasHealthReport ? `${error}; ${status}` : error,
    ...(Stack && { Stack }),
    Service: template.ServiceName,
    ServiceID: task.ServiceID,
    ...(nodeName && { Nodes: [nodeName] }),
    ...imageFields(template.Spec.ContainerSpec?.Image ?? '', template.Image, ContainerStatus?.ImageID),
    TaskID: task.ID,
    ...(ExitCode !== undefined && { ExitCode }),
  };
  const pattern = maskPasswords(error.slice(0, MAX_MESSAGE_CHARACTERS)).replaceAll(IDS_AND_NUMBERS, '#');
  const cause = `${ending} ${ExitCode ?? '-'} ${boundedText(pattern, MAX_CAUSE_CHARACTERS)}`;
  return { details, cause, hasLog: ExitCode !== undefined };
}

function describeEnding({ Status }: Task, node: Node | undefined, ending: Ending): string {
  if (ending === 'exited') return 'the container exited with code 0';
  if (ending === 'lost') return node === undefined ? 'the node was removed' : 'the node went down';
  const error = Status.Err || Status.Message;
  // A Docker Engine reports only an exit code for a container that a reboot has killed, as it does after a crash.
  const wasKilledByReboot =
    ending === 'failed' && errorReasonOf(Status) === 'exit' && Status.Reason === 'host-restarted';
  return wasKilledByReboot ? `${error}, because ${Status.Message}` : error;
}

/** Returns the exit code of a task whose process has run and whose container still exists. */
function processExitCode(task: Task, ending: Ending): number | undefined {
  const errorReason = errorReasonOf(task.Status);
  // The engine has no exit code or log of a container that was removed behind the agent's back.
  if (ending === 'lost' || errorReason === 'container-missing') return undefined;
  const code = exitCodeOf(task);
  // A container that could not be started also reports the code 0.
  const hasRun = code !== 0 || ending === 'exited' || isExitReason(errorReason) || errorReason === 'host-shutdown';
  return hasRun ? code : undefined;
}

function imageFields(reference: string, image: ServiceImage | undefined, reportedId?: string) {
  const pin = pinOf(image);
  const digest = pin === undefined ? reportedId : pinDigest(pin);
  return {
    Image: boundedText(reference, MAX_NAME_CHARACTERS),
    ...(digest && { ImageDigest: boundedText(digest, MAX_NAME_CHARACTERS) }),
  };
}

function describeService(before: Service | undefined, after: Service | undefined): Details[] {
  const service = after ?? before;
  if (service === undefined || service.Internal.Run !== undefined) return [];
  const Stack = stackOf(service);
  const subject = { ...(Stack && { Stack }), Service: service.Spec.Name ?? '', ServiceID: service.ID };
  const deployment = (summary: Summary): Details => ({
    Kind: 'deployment',
    ...summary,
    ...subject,
    ...imageFields(imageReferenceOf(service.Spec), service.Internal.Image),
  });
  if (before === undefined) return [deployment(info('created', `with the image ${shortImage(service.Spec)}`))];
  if (after === undefined) return [deployment(info('removed', 'the service was removed'))];
  const summaries = [describeUpdate(before, after), describeRollout(before, after)];
  const entries = summaries.filter((summary) => summary !== undefined).map(deployment);
  const scaling = describeScaling(before, after);
  if (scaling !== undefined) entries.push({ Kind: 'scaling', ...scaling, ...subject });
  return entries;
}

const info = (Action: string, Message: string): Summary => ({ Action, Severity: 'info', Message });
const warning = (Action: string, Message: string): Summary => ({ Action, Severity: 'warning', Message });
const problem = (Action: string, Message: string): Summary => ({ Action, Severity: 'error', Message });

const shortDigests = (text: string) => text.replaceAll(/(sha256:[0-9a-f]{12})[0-9a-f]{52}/g, '$1');
const shortImage = (spec: ServiceSpec) => shortDigests(imageReferenceOf(spec).slice(0, MAX_NAME_CHARACTERS));

function hasNewRolloutState({ UpdateStatus: old }: Service, { UpdateStatus: current }: Service): boolean {
  return current !== undefined && (current.State !== old?.State || current.StartedAt !== old.StartedAt);
}

function describeUpdate(before: Service, after: Service): Summary | undefined {
  const imageChange = describeImageChange(before, after);
  const fieldChanges = describeChangedFields(before.Spec, after.Spec);
  const changes = [imageChange, fieldChanges].filter((change) => change !== undefined);
  if (after.UpdateStatus?.State === 'rollback_started' && hasNewRolloutState(before, after))
    return warning('rollback', [after.UpdateStatus.Message, ...changes].join('; '));
  if (changes.length > 0) return info('updated', changes.join('; '));
  const hasCanaryEnded = before.Internal.Canary !== undefined && after.Internal.Canary === undefined;
  return hasCanaryEnded ? info('promoted', 'the canary was promoted') : undefined;
}

function describeImageChange(before: Service, after: Service): string | undefined {
  if (imageReferenceOf(before.Spec) !== imageReferenceOf(after.Spec))
    return `image ${shortImage(before.Spec)} -> ${shortImage(after.Spec)}`;
  const { Image: old } = before.Internal;
  const from = old?.State === 'resolving' ? old.LastPin : pinOf(old);
  const to = pinOf(after.Internal.Image);
  if (from === undefined || to === undefined || pinDigest(from) === pinDigest(to)) return undefined;
  return shortDigests(`image ${shortImage(after.Spec)} moved from ${pinDigest(from)} to ${pinDigest(to)}`);
}

/** Names the fields that differ. It never quotes their values, because viewers may not see all of them. */
function describeChangedFields(before: ServiceSpec, after: ServiceSpec): string | undefined {
  if (before === after) return undefined;
  const names = [
    ...changedKeys(before.TaskTemplate?.ContainerSpec, after.TaskTemplate?.ContainerSpec, ['Image']),
    ...changedKeys(before.TaskTemplate, after.TaskTemplate, ['ContainerSpec', 'Runtime']),
    ...changedKeys(before, after, ['TaskTemplate', 'Mode']),
  ];
  return names.length === 0 ? undefined : `changed ${formatList([...new Set(names)])}`;
}

function changedKeys(before: object = {}, after: object = {}, ignored: readonly string[] = []): string[] {
  const keys = new Set([...Object.keys(before), ...Object.keys(after)]);
  return [...keys].filter(
    (key) => !ignored.includes(key) && !equalCanonical(Reflect.get(before, key), Reflect.get(after, key)),
  );
}

/** The start of an update or a rollback is part of the entry for the new spec. */
const rolloutResults: Readonly<Partial<Record<UpdateState, (message: string) => Summary>>> = {
  completed: (message) => info('completed', message),
  paused: (message) => problem('paused', message),
  rollback_completed: (message) => warning('rolled-back', message),
  rollback_paused: (message) => problem('paused', message),
};

function describeRollout(before: Service, after: Service): Summary | undefined {
  const status = after.UpdateStatus;
  return status && hasNewRolloutState(before, after) ? rolloutResults[status.State]?.(status.Message) : undefined;
}

function describeScaling(before: Service, after: Service): Summary | undefined {
  const replicasOf = ({ Spec }: Service) => Spec.Mode?.Replicated && Number(Spec.Mode.Replicated.Replicas ?? 0);
  const from = replicasOf(before);
  const to = replicasOf(after);
  if (from === undefined || to === undefined || from === to) return undefined;
  const decision = after.Internal.Autoscale?.Decisions.at(-1);
  const reason = decision?.From === from && decision.To === to ? `, because ${decision.Reason}` : '';
  return info('scaled', `from ${from} to ${plural(to, 'replica')}${reason}`);
}

function describeStack(before: StoredStack | undefined, after: StoredStack): Details[] {
  const knownStates = new Map(before?.History.map((revision) => [revision.Number, revision.State]));
  const changed = after.History.filter(
    (revision) => revision.Origin !== 'adopted' && revision.State !== knownStates.get(revision.Number),
  );
  return changed.map((revision) => {
    const { Service, TaskID } = revision.Failure ?? {};
    // A task that never became ready is stopped by the rollback, so it has no entry of its own.
    const hasJustEnded = revision === after.History.at(-1) && !isInProgress(revision.State);
    const log = hasJustEnded ? after.Deployment.FailureLog : undefined;
    const Lines = log?.State === 'read' ? [...log.Lines] : undefined;
    return {
      Kind: 'deployment',
      ...describeRevision(revision),
      Stack: after.Spec.Name,
      ...(Service && { Service }),
      ...(TaskID && Lines && { Logs: [{ TaskID, Lines }] }),
    };
  });
}

function describeRevision({ Number: number, State, Origin, User, Source, CopyOf, Failure }: RevisionRecord): Summary {
  const subject = Origin === 'removal' ? 'the removal of the stack' : `revision ${number} of the stack`;
  if (State === 'succeeded') return info(State, subject);
  if (State === 'deploying') {
    const origin = CopyOf === undefined ? '' : `, a rollback to revision ${CopyOf}`;
    const commit = Source === undefined ? '' : `, from commit ${describeSource(Source)}`;
    return info('started', `${subject}${origin}${User === undefined ? '' : `, by ${User}`}${commit}`);
  }
  return problem(State, Failure === undefined ? subject : `${subject}: ${Failure.Message}`);
}

function describeNode(before: Node | undefined, after: Node | undefined): Details[] {
  const node = after ?? before;
  const name = node && nameOf('node', node);
  // A new node has no name until its agent connects.
  if (!name) return [];
  const nodeEntry = (summary: Summary): Details => ({ Kind: 'node', ...summary, Nodes: [name] });
  const conditionEntry = (summary: Summary): Details => ({ Kind: 'condition', ...summary, Nodes: [name] });
  if (after === undefined) return [nodeEntry(info('removed', 'the node was removed from the swarm'))];
  const isNew = before === undefined || !nameOf('node', before);
  if (isNew) return [nodeEntry(info('joined', `as a ${after.Spec.Role ?? 'worker'}`))];
  return [
    ...Array.from(nodeChanges(before, after), nodeEntry),
    ...Array.from(conditionChanges(before, after), conditionEntry),
  ];
}

function* nodeChanges(before: Node, after: Node): Generator<Summary> {
  const change = <T>(read: (node: Node) => T | undefined) => {
    const [from, to] = [read(before), read(after)];
    return from === undefined || to === undefined || from === to ? undefined : { from, to };
  };
  // The states `unknown` and `disconnected` are routine, for example after the restart of a daemon.
  const state = change(({ Status }) => Status.State);
  if (state?.to === 'down') yield problem('down', after.Status.Message || 'the node is down');
  if (state?.from === 'down' && state.to === 'ready') yield info('ready', 'the node is back');
  if (change(({ Internal }) => Internal.BootID)) yield warning('rebooted', 'the host has restarted');
  const version = change(({ Description }) => Description?.Internal?.Ruche?.Version);
  if (version) yield info('version', `Ruche ${version.from} -> ${version.to}`);
  const availability = change(({ Spec }) => Spec.Availability ?? 'active');
  if (availability) yield info(availability.to, `availability ${availability.from} -> ${availability.to}`);
  const role = change(({ Spec }) => Spec.Role ?? 'worker');
  if (role) yield info(role.to === 'manager' ? 'promoted' : 'demoted', `role ${role.from} -> ${role.to}`);
  const reachability = change(({ ManagerStatus }) => ManagerStatus?.Reachability);
  if (reachability?.to === 'unreachable') yield warning('unreachable', 'the leader cannot reach this manager');
  if (reachability?.from === 'unreachable') yield info('reachable', 'the leader can reach this manager again');
  if (change(({ ManagerStatus }) => ManagerStatus?.Leader === true)?.to) yield info('leader', 'elected as the leader');
}

function* conditionChanges(before: Node, after: Node): Generator<Summary> {
  // `conditionsOf` hides the conditions of a node that is not ready, but they have not ended.
  const reported = (node: Node) => conditionsOf({ ...node, Status: { State: 'ready' } });
  const [old, current] = [reported(before), reported(after)];
  for (const { Type, Message } of current)
    if (!old.some((condition) => condition.Type === Type))
      yield warning('impaired', `${conditionTraits[Type].label}: ${Message}`);
  for (const { Type } of old)
    if (!current.some((condition) => condition.Type === Type))
      yield info('recovered', `from ${conditionTraits[Type].label}`);
}
