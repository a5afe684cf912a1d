import { type Command, Option } from 'commander';
import { plural } from '../../base/index.ts';
import { fetchApi } from '../../client/index.ts';
import { type DestinationInfo, type DestinationRequest, v1 } from '../../contract/index.ts';
import {
  COMMAND,
  commandLine,
  DESTINATION_NAME,
  type DestinationFormat,
  destinationFormats,
} from '../../model/index.ts';
import { apiCommand, type CommonFlags } from '../access/flags.ts';
import { resolveDaemon } from '../shared/connection.ts';
import { collect, type ListFlags, parseSeconds, quietOption } from '../shared/options.ts';
import { alignColumns, formatUtcTime, printPlain, printResult } from '../shared/output.ts';
import { prompt, readSecret } from '../shared/prompt.ts';
import { monitoringCliError } from './errors.ts';

interface CreateFlags extends CommonFlags {
  readonly urlFile?: string;
  readonly format?: DestinationFormat;
  readonly stack?: readonly string[];
  readonly clusterName?: string;
  readonly interval?: string;
  readonly replace?: true;
}

export function registerNotify(program: Command): void {
  const notify = program.command('notify').description('Send problems and failed deployments to webhooks');
  apiCommand(
    notify,
    'create <name> [url]',
    'Create a destination for notifications or heartbeats (default URL: prompt)',
  )
    .option('--url-file <file>', 'File with the URL, or - for stdin')
    .addOption(
      new Option('--format <format>', "Format of the messages (default: by the URL's host, or else json)").choices(
        destinationFormats,
      ),
    )
    .option('--stack <name>', 'Send only the problems and deployments of this stack (repeatable)', collect)
    .option('--cluster-name <name>', 'What messages call the cluster (default: its ID)')
    .option('--interval <duration>', 'Time between heartbeats (default: 1m)')
    .option('--replace', 'Replace the URL and all options of an existing destination')
    .action(create);
  apiCommand(notify, 'ls', 'List the destinations, and whether they work').addOption(quietOption()).action(list);
  apiCommand(notify, 'test <name>', 'Send a test message to a destination').action(sendTest);
  apiCommand(notify, 'rm <name>', 'Remove a destination').action(remove);
}

/** The error does not quote the name, because it may be a URL in the wrong place. */
function checkName(name: string): string {
  if (!DESTINATION_NAME.test(name)) throw monitoringCliError('destination-name-invalid');
  return name;
}

async function readUrl(argument: string | undefined, file: string | undefined): Promise<string> {
  if (argument !== undefined && file !== undefined) throw monitoringCliError('destination-url-twice');
  if (file !== undefined) return await readSecret(file);
  return argument ?? (await prompt('URL: ', '--url-file', { isHidden: true }));
}

async function create(name: string, url: string | undefined, flags: CreateFlags): Promise<void> {
  const { format, stack, clusterName, interval, replace } = flags;
  const daemon = await resolveDaemon(flags);
  const body: DestinationRequest = {
    Name: checkName(name),
    ...(format !== undefined && { Format: format }),
    ...(stack !== undefined && { Stacks: [...stack] }),
    ...(clusterName !== undefined && { ClusterName: clusterName }),
    ...(interval !== undefined && { IntervalSeconds: parseSeconds('--interval', interval) }),
    ...(replace && { Replace: true }),
    URL: (await readUrl(url, flags.urlFile)).trim(),
  };
  const added = await fetchApi(daemon, v1('POST /destinations', { body }));
  const outcome =
    added.Format === 'heartbeat'
      ? `The leader now requests ${added.MaskedURL} every ${added.IntervalSeconds} s.`
      : `Notifications now go to ${added.MaskedURL} in the format ${added.Format}.`;
  printResult(flags, added, outcome, `To try it, run: ${commandLine(COMMAND.notifyTest, name)}`);
}

async function list(flags: CommonFlags & ListFlags): Promise<void> {
  const destinations = await fetchApi(await resolveDaemon(flags), v1('GET /destinations'));
  if (flags.quiet) return printPlain(...destinations.map(({ Name }) => Name));
  const rows = destinations.map(({ Name, Format, IntervalSeconds, MaskedURL, Stacks, State, DeliveredAt }) => [
    Name,
    Format === 'heartbeat' ? `heartbeat (${IntervalSeconds} s)` : Format,
    MaskedURL,
    Format === 'heartbeat' ? '-' : Stacks.join(',') || '(all)',
    State,
    formatUtcTime(DeliveredAt),
  ]);
  const table = alignColumns([['NAME', 'FORMAT', 'URL', 'STACKS', 'STATE', 'LAST MESSAGE'], ...rows]);
  printResult(flags, destinations, ...table, ...destinations.flatMap(describeFailure));
}

function describeFailure({ Name, Failure, QueuedEvents }: DestinationInfo): string[] {
  if (Failure === undefined) return [];
  const retried = QueuedEvents === 0 ? '' : ` and has ${plural(QueuedEvents, 'event')} to send`;
  return [
    '',
    `${Name} has been failing since ${formatUtcTime(Failure.Since)}, because ${Failure.Reason}.`,
    `The leader keeps trying${retried}. To change the URL, use "${COMMAND.notifyCreate} --replace".`,
  ];
}

async function sendTest(name: string, flags: CommonFlags): Promise<void> {
  const request = v1('POST /destinations/{id}/test', { id: checkName(name) });
  const result = await fetchApi(await resolveDaemon(flags), request);
  printResult(flags, result, `${name} accepted a test from ${result.Node}.`);
}

async function remove(name: string, flags: CommonFlags): Promise<void> {
  const request = v1('DELETE /destinations/{id}', { id: checkName(name) });
  printResult(flags, await fetchApi(await resolveDaemon(flags), request), `Removed ${name}.`);
}
