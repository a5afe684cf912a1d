/** `ruche stack usage` prints the data that the dashboard charts for a stack. */
import { type Command, Option } from 'commander';
import { formatBytes, formatList, plural } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { type SlowPaths, type Traffic, type VolumeUsage, v1 } from '../../../contract/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../../shared/connection.ts';
import { alignColumns, printNote, printResult } from '../../shared/output.ts';
import { requireStack } from '../../shared/project/project.ts';
import { stackCliError } from './errors.ts';

const WINDOW_SECONDS = { hour: 3_600, day: 86_400, week: 604_800 };

type UsageFlags = ConnectionOptions & { readonly range: keyof typeof WINDOW_SECONDS; readonly json?: true };
type NamedUsage = VolumeUsage & { readonly Name: string; readonly Hostname: string };

export function registerUsage(stack: Command): void {
  withConnection(stack.command('usage'))
    .description('Show the response times of a stack, its slowest paths, and the growth of its volumes')
    .argument('[stack]', 'Name of the stack (default: the project in this directory)')
    .addOption(new Option('--range <range>', 'Period to show').choices(Object.keys(WINDOW_SECONDS)).default('hour'))
    .option('--json', 'Print all samples as JSON')
    .action(async (argument: string | undefined, flags: UsageFlags) => {
      const name = await requireStack(argument);
      const daemon = await resolveDaemon(flags);
      const stacks = await fetchApi(daemon, v1('GET /stacks'));
      if (!stacks.some(({ Name }) => Name === name)) throw stackCliError('stack-unknown', { name });
      const query = { window: WINDOW_SECONDS[flags.range] };
      const [Traffic, SlowPaths, Volumes] = await Promise.all([
        fetchApi(daemon, v1('GET /stacks/{name}/traffic', { name, query })),
        fetchApi(daemon, v1('GET /stacks/{name}/slow-paths', { name, query })),
        readVolumes(daemon, name, query),
      ]);
      const lines = [describeTraffic(Traffic, flags.range), ...formatPaths(SlowPaths), ...formatVolumes(Volumes)];
      printResult(flags, { Traffic, SlowPaths, Volumes }, ...lines);
      const missing = [Traffic, ...Volumes].flatMap(({ Missing }) => Missing.map(({ Error: reason }) => reason));
      const problems = new Set([...missing, ...SlowPaths.Problems]);
      if (problems.size > 0) printNote(`Warning: the data may be incomplete: ${formatList([...problems])}`);
    });
}

async function readVolumes(daemon: DaemonAddress, stack: string, query: { window: number }): Promise<NamedUsage[]> {
  const records = (await fetchApi(daemon, v1('GET /volume-records'))).filter(({ Stack }) => Stack === stack);
  return await Array.fromAsync(records, async ({ ID: id, Name, Hostname }) => {
    return { Name, Hostname, ...(await fetchApi(daemon, v1('GET /volume-records/{id}/usage', { id, query }))) };
  });
}

function describeTraffic({ Samples }: Traffic, range: string): string {
  const total = (field: 'RequestRate' | 'ErrorRate') =>
    Math.round(Samples.reduce((sum, sample) => sum + sample[field] * sample.Seconds, 0));
  const counts = `${plural(total('RequestRate'), 'request')} in the last ${range}, of which ${total('ErrorRate')} failed.`;
  const latest = Samples.findLast(({ MedianResponseMs }) => MedianResponseMs !== undefined);
  if (latest === undefined) return counts;
  return `${counts} The latest median is ${latest.MedianResponseMs} ms, and the 99th percentile ${latest.P99ResponseMs} ms.`;
}

function formatPaths({ Paths }: SlowPaths): string[] {
  const rows = Paths.map(({ Method, Host, Path, Requests, MedianMs, P99Ms }) => [
    `${Method} ${Host}${Path}`,
    String(Requests),
    `${MedianMs} ms`,
    `${P99Ms} ms`,
  ]);
  return rows.length === 0 ? [] : ['', ...alignColumns([['SLOWEST PATHS', 'REQUESTS', 'MEDIAN', '99TH'], ...rows])];
}

function formatVolumes(volumes: readonly NamedUsage[]): string[] {
  const rows = volumes.map(({ Name, Hostname, Samples }) => {
    const [first, last] = [Samples[0], Samples.at(-1)];
    if (first === undefined || last === undefined) return [Name, Hostname, '-', '-'];
    const change = last.SizeBytes - first.SizeBytes;
    return [Name, Hostname, formatBytes(last.SizeBytes), `${change < 0 ? '-' : '+'}${formatBytes(Math.abs(change))}`];
  });
  return rows.length === 0 ? [] : ['', ...alignColumns([['VOLUME', 'NODE', 'SIZE', 'GROWTH'], ...rows])];
}
