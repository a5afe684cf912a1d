import type { Command } from 'commander';
import { plural, trueFirst } from '../../base/index.ts';
import { fetchApi } from '../../client/index.ts';
import { type ClusterStatus, describeStandby, formatCopyAge, type StandbySummary, v1 } from '../../contract/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { alignColumns, paint, printResult } from '../shared/output.ts';

/** Exit code 1 means that the status could not be read. */
const HEALTH = {
  healthy: { exitCode: 0, color: 'green' },
  degraded: { exitCode: 2, color: 'yellow' },
  unavailable: { exitCode: 3, color: 'red' },
  outage: { exitCode: 4, color: 'red' },
} as const;

/** A newer manager can report a value that this client does not know. */
const traitsOf = (health: ClusterStatus['Health']) => HEALTH[health] ?? HEALTH.degraded;

/** The number of rows per section, so that the status fits on one screen. */
const MAX_ROWS = 7;

export function registerStatus(program: Command): void {
  withConnection(program.command('status'))
    .summary('Show the health of the cluster')
    .description(
      'Show the health of the cluster. Exits with 0 if it is healthy, 2 if it is degraded, 3 if it has no quorum, and 4 if a site is down',
    )
    .option('--all', 'Do not shorten long lists')
    .option('--json', 'Print the status as JSON')
    .action(async (options: ConnectionOptions & { json?: true; all?: true }) => {
      const status = await fetchApi(await resolveDaemon(options), v1('GET /status'));
      printResult(options, status, formatStatus(status, options.all));
      process.exitCode = traitsOf(status.Health).exitCode;
    });
}

/** Returns the text of `ruche status`. Long sections are shortened unless `showsAll` is set. */
export function formatStatus(status: ClusterStatus, showsAll = false): string {
  const { Health, Quorum, Nodes, Services, Rollouts, Standbys = [], Backups = [] } = status;
  const shown = status.Warnings.filter(({ Code }) => Code !== 'outage' || !Quorum.Available);
  // Problems come first, so that a shortened list does not hide them behind notes, such as those of past failovers.
  const warnings = [...shown.filter(({ Key }) => Key !== undefined), ...shown.filter(({ Key }) => Key === undefined)];
  const section = (title: string, summary: string, rows: readonly (readonly string[])[]) => {
    const listed = alignColumns(showsAll ? rows : rows.slice(0, MAX_ROWS));
    if (listed.length < rows.length) listed.push(paint('dim', `and ${rows.length - listed.length} more (use --all)`));
    return [`${paint('bold', `${title}:`)} ${summary}`, ...listed.map((row) => `  ${row}`)].join('\n');
  };
  const reachable = Quorum.Managers.filter(({ Reachable }) => Reachable).length;
  const tolerance = Quorum.Available
    ? `can tolerate ${plural(Quorum.FailuresTolerated, 'failure')}`
    : `${Quorum.Required} required`;
  const heartbeat = Nodes.SlowedHeartbeatMs
    ? `, workers send a heartbeat every ${Nodes.SlowedHeartbeatMs / 1000}s`
    : '';
  const sections = [
    [
      section('Cluster', paint(traitsOf(Health).color, Health), diagnosisRows(status)),
      ...alignColumns(Quorum.Available ? [] : noLeaderRows(Quorum)).map((row) => `  ${row}`),
    ].join('\n'),
    section(
      'Managers',
      `${reachable} of ${Quorum.Managers.length} reachable, ${tolerance}`,
      Quorum.Managers.map(({ Name, Addr, Leader, Reachable }) => [
        Name,
        Addr,
        Leader ? 'leader' : Reachable ? 'reachable' : 'unreachable',
      ]),
    ),
    section(
      'Nodes',
      `${Nodes.Ready} of ${Nodes.Total} ready${heartbeat}`,
      Nodes.Attention.map((node) => [node.Name || node.ID, node.State, node.Availability, describeNode(node)]),
    ),
    section(
      'Services',
      `${Services.Total - Services.Unconverged.length} of ${Services.Total} converged, ${plural(Services.RunningTasks, 'task')} running`,
      Services.Unconverged.map(({ Service, Problem }) => [
        Service.Name,
        `${Service.RunningTasks - (Service.UnreadyTasks ?? 0)}/${Service.DesiredTasks}`,
        Problem?.Message ?? '',
      ]),
    ),
  ];
  if (Rollouts.length > 0) {
    const rows = Rollouts.map(({ Name, DesiredTasks, Rollout }) => [
      Name,
      `${Rollout?.UpdatedTasks}/${DesiredTasks} updated`,
      Rollout?.Message ?? '',
    ]);
    sections.push(section('Rollouts', `${Rollouts.length} unfinished`, rows));
  }
  if (Standbys.length > 0)
    sections.push(
      section('Standbys', `${Standbys.filter(isCurrent).length} of ${Standbys.length} current`, standbyRows(Standbys)),
    );
  if (Backups.length > 0) sections.push(section('Backups', describeFire(Backups), backupRows(Backups)));
  if (warnings.length > 0)
    sections.push(
      section(
        'Warnings',
        paint('yellow', String(warnings.length)),
        warnings.map(({ Message }) => [Message]),
      ),
    );
  const fixes = new Map(
    Nodes.Attention.flatMap(({ Conditions = [] }) => Conditions.map(({ Label, Fix }) => [Label, Fix])),
  );
  if (fixes.size > 0) sections.push(section('Fixes', plural(fixes.size, 'condition'), [...fixes]));
  return sections.join('\n\n');
}

const isCurrent = ({ Standby }: StandbySummary) => Standby.State === 'current';

function standbyRows(standbys: readonly StandbySummary[]): string[][] {
  return standbys
    .toSorted((a, b) => trueFirst(!isCurrent(a), !isCurrent(b)))
    .map(({ Services, Hostname, Standby }) => [Services.join(', '), `${Hostname} -> ${describeStandby(Standby)}`]);
}

type BackupAges = NonNullable<ClusterStatus['Backups']>;

function describeFire(backups: BackupAges): string {
  const ages = backups.flatMap(({ AgeMs }) => AgeMs ?? []);
  if (ages.length < backups.length) return `${ages.length} of ${plural(backups.length, 'service')} saved`;
  return `losing all servers now would lose the last ${formatCopyAge(Math.max(...ages))} of these services`;
}

function backupRows(backups: BackupAges): string[][] {
  const oldestFirst = backups.toSorted((a, b) => (b.AgeMs ?? Number.MAX_VALUE) - (a.AgeMs ?? Number.MAX_VALUE));
  return oldestFirst.map(({ Service, Schedule, AgeMs }) => [
    Service,
    Schedule,
    AgeMs === undefined ? 'not saved yet' : `${formatCopyAge(AgeMs)} old`,
  ]);
}

function diagnosisRows({ Diagnosis, Warnings }: ClusterStatus): string[][] {
  if (Diagnosis === undefined) return [];
  const { Cause, Remedy } = Diagnosis;
  const outages = Warnings.filter(({ Code, Message }) => Code === 'outage' && Message !== Cause);
  return [
    ['Cause:', Cause],
    ...(Remedy === undefined ? [] : [['Remedy:', Remedy]]),
    ...outages.map(({ Message }) => ['Down:', Message]),
  ];
}

/** Returns one row for each sentence. */
function noLeaderRows({ Problem = 'There is no leader.' }: ClusterStatus['Quorum']): string[][] {
  const sentences = [...Problem.split(/(?<=\.) /), 'The state below is from before the leader was lost.'];
  return sentences.map((sentence) => [sentence]);
}

function describeNode({ Conditions = [], Message }: ClusterStatus['Nodes']['Attention'][number]): string {
  if (Conditions.length > 0) return Conditions.map(({ Label, Message }) => `${Label}: ${Message}`).join('; ');
  return Message;
}
