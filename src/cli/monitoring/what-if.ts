import type { Command } from 'commander';
import { formatList, plural } from '../../base/index.ts';
import { fetchApi } from '../../client/index.ts';
import {
  type Resilience,
  type Risk,
  type ServiceForecast,
  type V1Request,
  v1,
  type WhatIf,
} from '../../contract/index.ts';
import { quoteCommand } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { PROBLEM_STATUS } from '../shared/exit-status.ts';
import { collect } from '../shared/options.ts';
import { alignColumns, paint, printable, printResult, writeError } from '../shared/output.ts';

interface WhatIfOptions extends ConnectionOptions {
  readonly lose?: readonly string[];
  readonly loseLabel?: readonly string[];
  readonly drain?: readonly string[];
  readonly scale?: readonly string[];
  readonly json?: true;
}

/** An analysis that takes longer than this, in milliseconds, prints a note. */
const NOTE_AFTER_MS = 3_000;

export function registerWhatIf(program: Command): void {
  withConnection(program.command('what-if'))
    .summary('Predict the effect of a failure, a drain or scaling')
    .description(
      'Predict the effect of a failure, a drain or scaling. Without options, try the loss of each node. Exits with 2 if the quorum, a service or data is lost',
    )
    .option('--lose <node>', 'Assume that this node fails (repeatable)', collect)
    .option('--lose-label <key=value>', 'Assume that all nodes with this label fail (repeatable)', collect)
    .option('--drain <node>', 'Assume that this node is drained (repeatable)', collect)
    .option('--scale <service=count>', 'Assume that this service is scaled (repeatable)', collect)
    .option('--json', 'Print the result as JSON')
    .action(async (options: WhatIfOptions) => {
      const daemon = await resolveDaemon(options);
      const note = setTimeout(
        () => writeError('The manager is still analyzing the cluster. Press Ctrl-C to cancel.\n'),
        NOTE_AFTER_MS,
      );
      const result = await fetchApi(daemon, analysisOf(options), { timeoutMs: 0 }).finally(() => clearTimeout(note));
      const report = 'NodesTried' in result ? formatResilience(result) : formatWhatIf(result);
      const text = report + formatDomains(result) + formatCaveat(result.Unconverged);
      printResult(options, result, text);
      if (!result.Survives) process.exitCode = PROBLEM_STATUS;
    });
}

function analysisOf({
  lose = [],
  loseLabel = [],
  drain = [],
  scale = [],
}: WhatIfOptions): V1Request<Resilience | WhatIf> {
  const query = { lose, 'lose-label': loseLabel, drain, scale };
  return Object.values(query).flat().length === 0
    ? v1('GET /resilience', { query: {} })
    : v1('GET /what-if', { query });
}

function formatDomains(result: Resilience | WhatIf): string {
  if (result.Domains === undefined) return '';
  const header = ['DOMAIN', 'NodesTried' in result ? 'WORST CASE' : 'OUTCOME', 'DETAILS'];
  const rows = result.Domains.map(({ Host, Outcome, Reason }) => [Host, Outcome, Reason]);
  return `\n\n${alignColumns([header, ...rows]).join('\n')}`;
}

function formatCaveat(unconverged: readonly string[]): string {
  if (unconverged.length === 0) return '';
  const note = `Tasks of ${formatList(unconverged)} are missing now. This assumes that those with a node start; see ${quoteCommand({ Kind: 'show-status' })}.`;
  return `\n\n${paint('yellow', printable(note))}`;
}

function formatResilience({ Survives, NodesTried, Nodes }: Resilience): string {
  const critical = Nodes.filter(({ Risks }) => Risks.some(({ Critical }) => Critical)).length;
  const headline = Survives
    ? paint('green', `The cluster survives the loss of any one of its ${plural(NodesTried, 'node')}.`)
    : paint(
        'red',
        `${critical} of ${plural(NodesTried, 'node')} ${critical === 1 ? 'is a single point' : 'are single points'} of failure.`,
      );
  const sections = Nodes.map(({ Name, Risks }) =>
    [paint('bold', `If ${printable(Name)} fails:`), ...Risks.flatMap(formatRisk)].join('\n'),
  );
  return [headline, ...sections].join('\n\n');
}

function formatWhatIf({ Survives, Lost, Drained, Quorum, Services, Risks }: WhatIf): string {
  const facts = [
    ...(Lost.length > 0 ? [`Lost: ${formatList(Lost)}`] : []),
    ...(Drained.length > 0 ? [`Drained: ${formatList(Drained)}`] : []),
    `Quorum: ${Quorum.Holds ? 'holds' : 'lost'}, with ${Quorum.Remaining} of ${plural(Quorum.Managers, 'manager')}`,
  ];
  const rows = Services.map((service) => [
    service.Name,
    `${service.Before} -> ${service.After}`,
    describeChanges(service),
  ]);
  const table = rows.length === 0 ? ['No task is affected.'] : alignColumns([['SERVICE', 'RUNNING', 'TASKS'], ...rows]);
  const verdict =
    Risks.length === 0
      ? paint('green', 'Nothing is lost.')
      : paint('bold', Survives ? 'The cluster survives this, but:' : 'The cluster does not survive this:');
  return [facts.map(printable), table, [verdict, ...Risks.flatMap(formatRisk)]]
    .map((lines) => lines.join('\n'))
    .join('\n\n');
}

function describeChanges({
  Moved,
  Started,
  Stopped,
  Unplaced,
  Interrupted,
  UsesStandby,
  Destinations,
}: ServiceForecast): string {
  const counts = Object.entries({ moved: Moved, started: Started, stopped: Stopped, 'not placed': Unplaced });
  const changes = counts.filter(([, count]) => count > 0).map(([change, count]) => `${count} ${change}`);
  const destinations =
    Destinations.length === 0 ? '' : `; new tasks on ${formatList(Destinations.map(({ Name }) => Name).sort())}`;
  return `${changes.join(', ')}${destinations}${UsesStandby ? ' (standby)' : ''}${Interrupted ? '; all tasks restart' : ''}`;
}

function formatRisk({ Critical, Message, Fix }: Risk): readonly string[] {
  return [`  ${paint(Critical ? 'red' : 'yellow', printable(Message))}`, `    ${printable(Fix)}`];
}
