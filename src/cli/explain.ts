import type { Command } from 'commander';
import { type ApiResponse, callApi, type DaemonAddress } from '../client/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from './connection.ts';

/** One node's entry in the response of `GET /ruche/services/{id}/placement`. */
interface NodePlacement {
  readonly Hostname: string;
  readonly Fits: boolean;
  readonly Reasons: ReadonlyArray<{ readonly Filter: string; readonly Text: string }>;
  readonly Tasks: number;
  readonly TasksOfService: number;
  readonly Failures: number;
  readonly Avoided: boolean;
  readonly Volumes?: ReadonlyArray<{ readonly Slot: number; readonly Text: string }>;
}

/** Registers `ruche explain`, which shows which nodes could run another task and why the others cannot. */
export function registerExplain(program: Command): void {
  withConnection(program.command('explain <service-or-task>'))
    .description("Show which nodes can run a service's tasks, and why the others cannot")
    .option('--json', 'Print the API response as JSON')
    .action(async (name: string, options: ConnectionOptions & { json?: true }) => {
      const response = await fetchPlacement(await resolveDaemon(options), name);
      if (!response.ok) throw new Error(response.message);
      // The cast follows the documented response format.
      const nodes = response.body as readonly NodePlacement[];
      process.stdout.write(`${options.json ? JSON.stringify(nodes, undefined, 2) : formatPlacement(nodes)}\n`);
    });
}

/**
 * Fetches the placement of a service, or of a task if no service matches. Rejects an empty name, `.` and `..`, which
 * would change the request path.
 */
export async function fetchPlacement(daemon: DaemonAddress, name: string): Promise<ApiResponse> {
  if (/^\.{0,2}$/.test(name)) throw new Error(`${JSON.stringify(name)} is not a valid service name or task ID`);
  const id = encodeURIComponent(name);
  const serviceResponse = await callApi(daemon, `/ruche/services/${id}/placement`);
  if (serviceResponse.ok || serviceResponse.status !== 404) return serviceResponse;
  const taskResponse = await callApi(daemon, `/ruche/tasks/${id}/placement`);
  if (taskResponse.ok || taskResponse.status !== 404) return taskResponse;
  return {
    ...taskResponse,
    message: `no service or task matches ${JSON.stringify(name)}; to list the services, run: docker service ls`,
  };
}

/** Formats one line per node, followed by one line per reason. Nodes that fit come first. */
export function formatPlacement(nodes: readonly NodePlacement[]): string {
  const width = nodes.reduce((widest, { Hostname }) => Math.max(widest, Hostname.length), 4);
  const indent = ' '.repeat(width + 8);
  const sorted = nodes.toSorted((a, b) => Number(b.Fits) - Number(a.Fits));
  return sorted
    .flatMap(({ Hostname, Fits, Reasons, Tasks, TasksOfService, Failures, Avoided, Volumes = [] }) => [
      `${Hostname.padEnd(width)}  ${Fits ? 'fits' : 'no  '}  ${Tasks} ${Tasks === 1 ? 'task' : 'tasks'}, ${TasksOfService} from this service`,
      ...(Avoided
        ? [`${indent}deprioritized: ${Failures} tasks with this spec failed here in the last 5 minutes`]
        : []),
      ...Reasons.map((reason) => `${indent}${formatReason(reason)}`),
      ...Volumes.map(({ Slot, Text }) => `${indent}slot ${Slot}: ${Text}`),
    ])
    .join('\n');
}

/** Prefixes a reason with the name of its filter, unless it already begins with that name. */
function formatReason({ Filter, Text }: NodePlacement['Reasons'][number]): string {
  return Text.startsWith(`${Filter} `) ? Text : `${Filter}: ${Text}`;
}
