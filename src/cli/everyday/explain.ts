import type { Command } from 'commander';
import { plural } from '../../base/index.ts';
import { callApi, type DaemonAddress, responseError } from '../../client/index.ts';
import { type Explanation, type NodePlacement, type Problem, v1 } from '../../contract/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { alignColumns, paint, printable, printResult } from '../shared/output.ts';
import { everydayCliError } from './errors.ts';

export type FullExplanation = Explanation & { readonly Nodes: readonly NodePlacement[] };

const MAX_NODES = 10;

const TITLES: Readonly<Record<Problem['Reason'], string>> = {
  placement: 'Cannot be placed',
  budget: 'Waiting for the availability budget',
  network: 'Waiting for a network address or port',
  image: 'Cannot pull the image',
  crash: 'Crashed',
  health: 'Unhealthy',
  probe: 'Probe failing',
  start: 'Cannot start',
  node: 'Node lost',
  exited: 'Exited',
  stopped: 'Stopped',
  waiting: 'Starting',
};

export function registerExplain(program: Command): void {
  withConnection(program.command('explain <service-or-task>'))
    .summary('Show why a service or task is not running')
    .description('Show why a service or task is not running, and which nodes can run it')
    .option('--all', 'List all nodes')
    .option('--json', 'Print the explanation as JSON')
    .action(async (name: string, options: ConnectionOptions & { json?: true; all?: true }) => {
      const explanation = await fetchExplanation(await resolveDaemon(options), name);
      printResult(options, explanation, formatExplanation(explanation, options.all));
    });
}

/**
 * Fetches the explanation and the placement of a service, or of a task if no service matches. Rejects an empty name,
 * `.` and `..`, which would change the request path.
 */
export async function fetchExplanation(daemon: DaemonAddress, name: string): Promise<FullExplanation> {
  if (/^\.{0,2}$/.test(name)) throw everydayCliError('explain-name-invalid', { name });
  for (const kind of ['services', 'tasks'] as const) {
    const explanation = await callApi(daemon, v1(`GET /${kind}/{id}/explanation`, { id: name }));
    if (!explanation.ok && explanation.status === 404) continue;
    if (!explanation.ok)
      throw responseError({
        ...explanation,
        message: explanation.message || `unexpected status ${explanation.status}`,
      });
    const placement = await callApi(daemon, v1(`GET /${kind}/{id}/placement`, { id: name }));
    if (!placement.ok) throw responseError(placement);
    return { ...explanation.body, Nodes: placement.body };
  }
  throw everydayCliError('target-unknown', { name });
}

export function formatExplanation(explanation: FullExplanation, showsAll = false): string {
  const { Problems, OmittedProblems, Nodes } = explanation;
  const relevance = (node: NodePlacement) =>
    node.Volumes || node.Avoided || node.Reasons.some(({ Filter }) => Filter === 'condition') ? 2 : Number(node.Fits);
  const listed = showsAll ? Nodes : Nodes.toSorted((a, b) => relevance(b) - relevance(a)).slice(0, MAX_NODES);
  const fitting = Nodes.filter(({ Fits }) => Fits).length;
  const omitted = listed.length < Nodes.length ? `\nand ${Nodes.length - listed.length} more (use --all)` : '';
  return [
    [formatHeadline(explanation), ...formatProbes(explanation)].join('\n'),
    ...formatMembers(explanation),
    ...Problems.map(formatProblem),
    ...(OmittedProblems > 0 ? [`and ${plural(OmittedProblems, 'more problem')}`] : []),
    `${paint('bold', `${fitting} of ${plural(Nodes.length, 'node')} can take another task:`)}\n${formatPlacement(listed)}${omitted}`,
  ].join('\n\n');
}

function formatHeadline({ Service, Task, Image, UserNamespace, LastKill }: Explanation): string {
  if (Service === undefined) {
    const cause = Task?.State === 'shutdown' && Task.Error !== undefined ? `\n${printable(Task.Error)}` : '';
    return paint('bold', `Task ${Task?.ID}: ${Task?.State} (desired state: ${Task?.DesiredState})`) + cause;
  }
  const { Name, Mode, RunningTasks, UnreadyTasks, DesiredTasks, CompletedTasks, Rollout } = Service;
  const counts = Mode.endsWith('job')
    ? `${plural(RunningTasks, 'task')} running, ${CompletedTasks} completed`
    : `${RunningTasks} of ${plural(DesiredTasks, 'task')} running`;
  const rollout =
    Rollout === undefined || Rollout.State === 'completed' ? '' : `\nRollout: ${printable(Rollout.Message)}`;
  const image = Image === undefined ? '' : `\nImage: ${printable(Image)}`;
  const users = UserNamespace === undefined ? '' : `\nUser namespace: ${printable(UserNamespace)}`;
  const kill = LastKill === undefined ? '' : `\nLast stopped task: ${printable(LastKill)}`;
  const unready = UnreadyTasks === undefined ? '' : `, ${UnreadyTasks} not ready`;
  const skipped = Service.Skipped ? '\nA rollback or a recovery restored this job without running it again.' : '';
  return paint('bold', `Service ${Name}: ${counts}${unready}`) + skipped + image + users + rollout + kill;
}

function formatMembers({ Service, Members = [] }: Explanation): string[] {
  const rows = Members.map(({ Task: { Slot, Role = '-', State, Unready }, Node, IsNodeDown }) => [
    `${Service?.Name}.${Slot}`,
    ...(IsNodeDown ? ['-', 'unknown (node down)'] : [Role, Unready ? 'not ready' : State]),
    Node,
  ]);
  return rows.length === 0 ? [] : [alignColumns([['MEMBER', 'ROLE', 'STATE', 'NODE'], ...rows]).join('\n')];
}

function formatProbes({ Service, Probes = [] }: Explanation): string[] {
  return Probes.map(({ Result, Count }) => printable(Service ? `${plural(Count, 'task')}: ${Result}` : Result));
}

function formatProblem({ Reason, Message, Hint, Current, Count, Task, Logs, LogsError }: Problem): string {
  const title = paint(
    Current && Reason !== 'waiting' ? 'red' : 'yellow',
    `${TITLES[Reason]}${Current ? '' : ' (since replaced)'}`,
  );
  const where =
    Task && `: ${Task.Name}${Task.Node ? ` on ${Task.Node}` : ''}${Count > 1 ? `, and ${Count - 1} more` : ''}`;
  const details = Message.split('\n');
  if (Logs?.length === 0) details.push('The task wrote no output.');
  else if (Logs !== undefined) details.push(`Last log lines of task ${Task?.ID}:`, ...Logs.map((line) => `| ${line}`));
  if (LogsError !== undefined) details.push(`The log is unavailable: ${LogsError}`);
  if (Hint !== undefined) details.push(Hint);
  return [title + printable(where ?? ''), ...details.map((line) => `  ${printable(line)}`)].join('\n');
}

/** Formats one line per node, followed by one line per reason. Nodes that fit come first. */
export function formatPlacement(nodes: readonly NodePlacement[]): string {
  const width = nodes.reduce((widest, { Hostname }) => Math.max(widest, Hostname.length), 4);
  const indent = ' '.repeat(width + 8);
  const sorted = nodes.toSorted((a, b) => Number(b.Fits) - Number(a.Fits));
  return sorted
    .flatMap(({ Hostname, Fits, Reasons, Tasks, TasksOfService, Failures, Avoided, Volumes = [] }) => [
      `${Hostname.padEnd(width)}  ${Fits ? 'fits' : 'no  '}  ${plural(Tasks, 'task')}, ${TasksOfService} from this service`,
      ...(Avoided
        ? [`${indent}deprioritized: ${Failures} tasks with this spec failed here in the last 5 minutes`]
        : []),
      ...Reasons.map((reason) => `${indent}${formatReason(reason)}`),
      ...Volumes.map(({ Slot, Text }) => `${indent}slot ${Slot}: ${Text}`),
    ])
    .map(printable)
    .join('\n');
}

/** Prefixes a reason with the name of its filter, unless it already begins with that name. */
function formatReason({ Filter, Text }: NodePlacement['Reasons'][number]): string {
  return Text.startsWith(`${Filter} `) ? Text : `${Filter}: ${Text}`;
}
