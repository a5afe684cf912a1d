/**
 * The words for plans, progress and revisions that the CLI and the dashboard share. This file runs in a browser. Its
 * results contain untrusted text, which a terminal must not receive as it is.
 */
import { formatList, formatShellArgument } from '../../base/index.ts';
import type { DeploymentStatus, Omission, Plan, RevisionInfo } from '../stacks.ts';

type ServiceChange = Plan['Changes'][number];
type Progress = DeploymentStatus['Services'][number];

const tasks = (count: number) => `${count} ${count === 1 ? 'task' : 'tasks'}`;

/** Returns the services that a plan changes. A wait for an unchanged service is shown as the waits of that service. */
export function changedServices({ Changes }: Plan): ServiceChange[] {
  const changed = Changes.filter(({ Action }) => Action !== 'none');
  const names = new Set(changed.map(({ Name }) => Name));
  const waits = new Map(Changes.map(({ Name, WaitsFor }) => [Name, WaitsFor]));
  return changed.map((change) => {
    const awaited = new Set(change.WaitsFor);
    for (const name of awaited) if (!names.has(name)) for (const next of waits.get(name) ?? []) awaited.add(next);
    return { ...change, WaitsFor: [...awaited].filter((name) => names.has(name) && name !== change.Name) };
  });
}

/** Returns a phrase such as `replaces 2 tasks (1 at a time, start-first) after shop_migrate`. */
export function describeEffects(change: ServiceChange): string {
  const { Action, Mode, Rollout, WaitsFor, Reason } = change;
  const { Started, Replaced, Stopped } = change.Tasks;
  const isJob = Mode.endsWith('-job');
  const effects = [
    Stopped > 0 && `stops ${tasks(Stopped)}`,
    Started > 0 && (isJob ? 'runs the job' : `starts ${tasks(Started)}`),
    Replaced > 0 && `replaces ${tasks(Replaced)}${describeRollout(Replaced, Rollout)}`,
  ].filter((effect) => effect !== false);
  const reason = Reason === undefined ? '' : `, because ${Reason}`;
  if (effects.length > 0)
    return effects.join(', ') + (WaitsFor.length === 0 ? '' : ` after ${formatList(WaitsFor)}`) + reason;
  if (isJob) return `the job does not run in this deployment${reason}`;
  return (Action === 'update' ? 'no task restarts' : 'no tasks') + reason;
}

function describeRollout(count: number, rollout: ServiceChange['Rollout']): string {
  if (rollout === undefined) return '';
  const { Order, Parallelism, Canary, NeedsListener, IsOneThenAll } = rollout;
  if (NeedsListener) return ' (stop-first, unless it listens on a port)';
  if (count === 1 && Canary === undefined) return ` (${Order})`;
  const canary = Canary === undefined ? '' : `a canary of ${Canary}, then `;
  if (IsOneThenAll && count > 2) return ` (${canary || 'one, then '}the others together, ${Order})`;
  const batch = Parallelism === 0 || Parallelism >= count ? 'all at once' : `${Parallelism} at a time`;
  return ` (${canary}${batch}, ${Order})`;
}

/** Returns what follows the name of a network, secret or config in a plan, with its punctuation. */
export function describeObjectChange({ Kind, Action, Version }: Plan['Objects'][number]): string {
  if (Version !== undefined) return `: the content changes, to version ${Version}`;
  return Action === 'remove' && Kind !== 'network' ? ', once no kept revision needs it' : '';
}

/** The codes of the questions that are not about the loss of data, and are therefore in `Plan.Warnings`. */
export const questionPhrases: ReadonlyMap<string, string> = new Map([
  ['regrouped', 'brings running services together on one node'],
  ['hidden-files', 'has new files that a volume hides'],
  ['shared-name', "takes requests for another stack's service"],
]);

/** Returns a plan without the notes that the user has already seen. */
export function withoutRepeatedNotes(plan: Plan): Plan {
  const repeated = new Set(plan.RepeatedNotes);
  const onlyNew = (messages: readonly string[] = []) => messages.filter((message) => !repeated.has(message));
  const Changes = plan.Changes.map((change) => {
    const { Check, ...unchecked } = change;
    return repeated.has(`${change.Name}: ${Check}`) ? unchecked : change;
  });
  const { Data, Placement, Warnings } = plan;
  return { ...plan, Changes, Data: onlyNew(Data), Placement: onlyNew(Placement), Warnings: onlyNew(Warnings) };
}

/** The kinds of things that a stack has. See docs/reference/deployments.md. */
export const OMISSION_CODES = [
  'build',
  'commit',
  'data',
  'file',
  'guard',
  'image',
  'port',
  'project',
  'protection',
  'secret',
  'untracked',
  'variable',
] as const;

/** Returns an omission with the option that accepts it. */
export function describeOmission({ Message, Accept }: Omission): string {
  return `${Message}. To give that up, add: --accept ${formatShellArgument(Accept)}`;
}

/** Returns the omissions that someone must accept before a plan is applied. */
export function openOmissions({ Omissions = [] }: Plan): Omission[] {
  return Omissions.filter(({ IsKept }) => !IsKept);
}

/** Adds the omissions that only the client can find. */
export function withOmissions(plan: Plan, omissions: readonly Omission[]): Plan {
  return omissions.length === 0 ? plan : { ...plan, Omissions: [...omissions, ...(plan.Omissions ?? [])] };
}

/** Returns what a person should have seen before a plan is applied, as phrases such as `leaves data behind`. */
export function planRisks({ Changes, DataWarnings, Fit, Omissions = [], WarningDetails = [] }: Plan): string[] {
  const removed = Changes.filter(({ Action }) => Action === 'remove' || Action === 'replace').map(({ Name }) => Name);
  return [
    removed.length > 0 && `removes ${formatList(removed)}`,
    DataWarnings.length > 0 && 'leaves data behind or puts it at risk',
    ...new Set(WarningDetails.flatMap(({ Code }) => questionPhrases.get(Code) ?? [])),
    Omissions.some(({ Accept, IsKept }) => IsKept && Accept.startsWith('secret:')) && 'keeps a secret that has changed',
    Fit?.State === 'does-not-fit' && 'has tasks that do not fit',
  ].filter((risk) => risk !== false);
}

/** Returns why the API refuses to apply a plan, or `undefined` if it does not. */
export function planObstacle({ Fit }: Plan): string | undefined {
  const rejected = Fit?.Unplaced.find(({ Rejected }) => Rejected);
  return rejected && `no node can start ${rejected.Service}: ${rejected.Reason}`;
}

/** Returns why the API refuses a rollback without data. One that keeps all that it would change must not look like a success. */
export function rollbackObstacle(plan: Plan): string | undefined {
  const kept = plan.Omissions?.filter(({ IsKept }) => IsKept) ?? [];
  if (kept.length === 0 || changedServices(plan).length > 0) return undefined;
  const options = new Set(kept.map(({ Accept }) => `--accept ${formatShellArgument(Accept)}`));
  return `that revision differs only in what a rollback keeps; to give that up, add: ${[...options].join(' ')}`;
}

export function shortenDigests(image: string): string {
  return image.replaceAll(/sha256:([0-9a-f]{12})[0-9a-f]{52}/g, '$1');
}

/** The line of one service in the progress of a deployment. */
export interface ProgressRow {
  readonly name: string;
  readonly kind: 'idle' | 'active' | 'done' | 'failed';
  readonly state: string;
  /** Such as `1/3`, or empty. */
  readonly count: string;
  readonly message: string;
  /** A task usually starts within moments, so its states are not worth a line in a log. */
  readonly isRoutine: boolean;
}

/** @param phase `isOver` means that the entry no longer changes, because the phase has failed or ended. */
export function progressRow(
  entry: Progress,
  { isRollback, isOver }: { readonly isRollback: boolean; readonly isOver: boolean },
): ProgressRow {
  const { Name, Action, State, Ready, Desired, Message = '' } = entry;
  const hasCount = State !== 'waiting' && Desired > 0 && !(isRollback && entry.Job);
  const row = {
    name: Name,
    count: hasCount ? `${Ready}/${Desired}` : '',
    message: Message,
    isRoutine: entry.Routine === true,
  };
  if (State === 'failed') return { ...row, kind: 'failed', state: 'failed' };
  if (State === 'done' && Message !== '' && Ready < Desired)
    return { ...row, kind: 'idle', state: 'not ready', count: '' };
  if (Action === 'none' && !isRollback && (State !== 'rolling' || isOver))
    return { ...row, kind: State === 'done' ? 'done' : 'idle', state: 'unchanged', message: '' };
  if (State === 'done') return { ...row, kind: 'done', state: doneState(entry, isRollback) };
  if (isOver) return { ...row, kind: 'idle', state: State === 'waiting' ? 'not started' : 'interrupted', message: '' };
  if (State === 'rolling') return { ...row, kind: 'active', state: activeState(entry, isRollback) };
  const message = Action === 'remove' ? 'to be removed at the end' : row.message.replace(/^waiting /, '');
  return { ...row, kind: 'idle', state: 'waiting', message };
}

function activeState({ Action, Job, Desired, AwaitsPromotion }: Progress, isRollback: boolean): string {
  if (Action === 'remove') return 'removing';
  if (isRollback) return 'restoring';
  if (Action === 'none') return 'checking';
  // A scheduled job gets its spec without a run.
  if (Job) return Desired === 0 ? 'updating' : 'running';
  if (AwaitsPromotion) return 'canary';
  return Action === 'update' || Action === 'restart' ? 'updating' : 'starting';
}

function doneState({ Action, Job, Desired }: Progress, isRollback: boolean): string {
  if (Action === 'remove') return 'removed';
  if (isRollback) return 'restored';
  if (!Job) return 'ready';
  if (Desired > 0) return 'completed';
  // The job was not meant to run, as with a schedule, so only its spec was stored.
  return Action === 'create' ? 'created' : 'updated';
}

export function describeRevisionState({ Origin, State }: RevisionInfo): string {
  if (Origin === 'adopted') return 'adopted';
  if (Origin === 'removal' && State !== 'failed') return State === 'succeeded' ? 'removed' : 'removing';
  return State.replace('-', ' ');
}

/** Says why a deployment failed, or returns an empty string. */
export function describeFailure({ Failure }: RevisionInfo): string {
  return [Failure?.Service, Failure?.Message].filter((part) => part !== undefined).join(': ');
}

/** Says why a revision failed or where it came from. The result is empty for an ordinary deployment. */
export function describeRevisionDetails(revision: RevisionInfo): string {
  if (revision.Failure !== undefined) return describeFailure(revision);
  if (revision.Origin === 'adopted') return 'the services as other commands had left them';
  return revision.CopyOf === undefined ? '' : `rollback to revision ${revision.CopyOf}`;
}

export function describeRevisionUser({ User, Origin }: RevisionInfo): string {
  return User ?? (Origin === 'adopted' ? '-' : '(socket)');
}

/** Returns a phrase such as `1a2b3c4 (main, uncommitted changes) "Fix the cart"`. */
export function describeSource({ Commit = '', Branch, Subject, IsDirty }: NonNullable<RevisionInfo['Source']>): string {
  const details = [Branch, IsDirty && 'uncommitted changes'].filter(Boolean).join(', ');
  return [Commit.slice(0, 7), details && `(${details})`, Subject && `"${Subject}"`].filter(Boolean).join(' ');
}
