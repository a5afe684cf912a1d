import type { Instant } from '../../../base/index.ts';
import { compareTimestamps } from '../../../model/index.ts';
import type { ContainerListOptions } from '../../interface/local.ts';
import type { Container } from './container.ts';
import { containerFilter } from './filters.ts';
import { mountPoints, toContainerState, toUnixSeconds } from './inspect.ts';
import { effectiveNetworkMode, listedPorts, toApiNetworks } from './networks.ts';
import { namesOf } from './record.ts';
import { isRestarting } from './restart-policy.ts';
import type { ContainerTable } from './table.ts';

const MINUTE = 60;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** Formats a duration in seconds as Docker does, for example `About a minute`. */
function humanDuration(seconds: number): string {
  if (seconds < 1) return 'Less than a second';
  if (seconds < 2) return '1 second';
  if (seconds < MINUTE) return `${Math.floor(seconds)} seconds`;
  if (seconds < 2 * MINUTE) return 'About a minute';
  if (seconds < HOUR) return `${Math.floor(seconds / MINUTE)} minutes`;
  const hours = Math.round(seconds / HOUR);
  if (hours === 1) return 'About an hour';
  if (hours < 48) return `${hours} hours`;
  if (hours < 24 * 7 * 2) return `${Math.floor(hours / 24)} days`;
  if (hours < 24 * 30 * 2) return `${Math.floor(hours / 24 / 7)} weeks`;
  if (hours < 24 * 365 * 2) return `${Math.floor(hours / 24 / 30)} months`;
  return `${Math.floor(seconds / DAY / 365)} years`;
}

function healthText({ health }: Container): string {
  if (health === undefined) return '';
  return health.Status === 'starting' ? ' (health: starting)' : ` (${health.Status})`;
}

/** Returns the status string, such as `Up 5 minutes`, `Exited (1) 2 seconds ago` or `Created`. */
export function statusText(container: Container, now: Instant): string {
  const { state } = container.record;
  const since = (timestamp: string): string => humanDuration(now / 1000 - toUnixSeconds(timestamp));
  if (state.kind === 'running')
    return `Up ${since(state.startedAt)}${state.isPaused ? ' (Paused)' : healthText(container)}`;
  if (isRestarting(container.record))
    return `Restarting (${container.lastExitCode}) ${state.kind === 'exited' ? since(state.finishedAt) : humanDuration(0)} ago`;
  if (state.kind === 'exited') return `Exited (${state.exitCode}) ${since(state.finishedAt)} ago`;
  return state.kind === 'removing' ? 'Removal In Progress' : 'Created';
}

function formatCommand(args: readonly string[]): string {
  return args.map((arg) => (/[\s'"\\]/.test(arg) ? `'${arg.replaceAll("'", `'\\''`)}'` : arg)).join(' ');
}

/** Returns one item of the `GET /containers/json` response. */
function toContainerSummary(container: Container, now: Instant): Readonly<Record<string, unknown>> {
  const { record } = container;
  return {
    Id: record.id,
    Names: namesOf(record).map((name) => `/${name}`),
    Image: record.create.Image,
    ImageID: record.image.id,
    Command: formatCommand(record.args),
    Created: toUnixSeconds(record.createdAt),
    Ports: listedPorts(record),
    Labels: { ...record.image.config.Labels, ...record.create.Labels },
    State: toContainerState(record).Status,
    Status: statusText(container, now),
    HostConfig: { NetworkMode: effectiveNetworkMode(record) },
    NetworkSettings: { Networks: toApiNetworks(record, 'list') },
    Mounts: mountPoints(record),
  };
}

/** Returns the matching containers, newest first. Scanning 10,000 containers takes tens of milliseconds. */
export function listSummaries(
  table: ContainerTable,
  options: ContainerListOptions,
  now: Instant,
): Readonly<Record<string, unknown>>[] {
  const matchesFilters = containerFilter(options.filters, table);
  const includesStopped = options.all || (options.limit ?? 0) > 0 || (options.filters.status ?? []).length > 0;
  const selected = table
    .all()
    .filter(
      (container) =>
        (includesStopped || container.isRunning || isRestarting(container.record)) && matchesFilters(container),
    )
    .sort((a, b) => compareTimestamps(b.record.createdAt, a.record.createdAt));
  return (options.limit ? selected.slice(0, options.limit) : selected).map((container) =>
    toContainerSummary(container, now),
  );
}
