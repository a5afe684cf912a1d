import type { Instant } from '../../../base/index.ts';
import { compareTimestamps } from '../../../model/index.ts';
import type { ContainerFilters, ContainerListOptions } from '../../interface/local.ts';
import { embeddedError } from '../errors.ts';
import type { Container } from './container.ts';
import { mountPoint, toContainerState, toUnixSeconds } from './inspect.ts';
import { effectiveNetworkMode, isInNetwork, listedPorts, toApiNetworks } from './networks.ts';
import { isTaskContainer } from './record.ts';
import type { ContainerTable } from './table.ts';

const MINUTE = 60;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** Formats a duration in seconds as Docker does, for example `About a minute`. */
export function humanDuration(seconds: number): string {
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
  if (state.kind === 'exited') return `Exited (${state.exitCode}) ${since(state.finishedAt)} ago`;
  return state.kind === 'removing' ? 'Removal In Progress' : 'Created';
}

function formatCommand(args: readonly string[]): string {
  return args.map((arg) => (/[\s'"\\]/.test(arg) ? `'${arg.replaceAll("'", `'\\''`)}'` : arg)).join(' ');
}

/** Returns one item of the `GET /containers/json` response. */
export function toContainerSummary(container: Container, now: Instant): Readonly<Record<string, unknown>> {
  const { record } = container;
  return {
    Id: record.id,
    Names: [`/${record.name}`],
    Image: record.create.Image,
    ImageID: record.image.id,
    Command: formatCommand(record.args),
    Created: toUnixSeconds(record.createdAt),
    Ports: listedPorts(record),
    Labels: { ...record.image.config.Labels, ...record.create.Labels },
    State: toContainerState(record).Status,
    Status: statusText(container, now),
    HostConfig: { NetworkMode: effectiveNetworkMode(record) },
    NetworkSettings: { Networks: toApiNetworks(record) },
    Mounts: record.mounts.map(mountPoint),
  };
}

type FilterPredicate = (container: Container, value: string, table: ContainerTable) => boolean;

const created = (container: Container): number => toUnixSeconds(container.record.createdAt);
const matches = (text: string, pattern: string): boolean => {
  try {
    return new RegExp(pattern).test(text);
  } catch {
    // As in Docker, a pattern that is not a valid regular expression is compared literally.
    return text === pattern;
  }
};

const statuses = ['created', 'restarting', 'running', 'removing', 'paused', 'exited', 'dead'];

/** The Engine API's container filters. A container must match one value of each filter, and all values of `label`. */
const filterPredicates: Readonly<Record<string, FilterPredicate>> = {
  id: ({ record }, value) => record.id.startsWith(value) || matches(record.id, value),
  name: ({ record }, value) => matches(record.name, value) || matches(`/${record.name}`, value),
  status: ({ record }, value) => toContainerState(record).Status === value,
  exited: ({ record }, value) => record.state.kind === 'exited' && String(record.state.exitCode) === value,
  ancestor: ({ record }, value) =>
    [
      record.create.Image,
      `${record.create.Image}:latest`,
      record.image.id,
      record.image.id.replace('sha256:', ''),
    ].includes(value) ||
    record.create.Image === `${value}:latest` ||
    (/^[0-9a-f]{12,}$/.test(value) && record.image.id.startsWith(`sha256:${value}`)),
  label: ({ record }, value) => {
    const labels: Readonly<Record<string, string>> = { ...record.image.config.Labels, ...record.create.Labels };
    const separator = value.indexOf('=');
    return separator < 0 ? value in labels : labels[value.slice(0, separator)] === value.slice(separator + 1);
  },
  volume: ({ record }, value) =>
    record.mounts.some(
      (mount) =>
        mount.target === value || (mount.kind !== 'tmpfs' && (mount.volumeName === value || mount.source === value)),
    ),
  network: ({ record }, value) => isInNetwork(record, value),
  before: (container, value, table) => created(container) < created(table.require(value)),
  since: (container, value, table) => created(container) > created(table.require(value)),
  'is-task': ({ record }, value) => isTaskContainer(record) === (value === 'true' || value === '1'),
  health: ({ health }, value) => (health?.Status ?? 'none') === value,
  expose: ({ record }, value) =>
    Object.keys(record.image.config.ExposedPorts ?? {}).some((port) => port === value || port === `${value}/tcp`),
  publish: () => false,
  isolation: (_container, value) => value === 'default',
};

function checkFilters(filters: ContainerFilters): void {
  for (const [name, values] of Object.entries(filters)) {
    if (filterPredicates[name] === undefined)
      throw embeddedError('container-filter-invalid', { name, value: values.join(',') });
    for (const value of values) {
      if (name === 'status' && !statuses.includes(value))
        throw embeddedError('container-filter-invalid', { name, value });
      if (name === 'exited' && !/^-?\d+$/.test(value)) throw embeddedError('container-filter-invalid', { name, value });
    }
  }
}

/** Returns the matching containers, newest first. Scanning 10,000 containers takes tens of milliseconds. */
export function listSummaries(
  table: ContainerTable,
  options: ContainerListOptions,
  now: Instant,
): Readonly<Record<string, unknown>>[] {
  checkFilters(options.filters);
  const { filters } = options;
  const includesStopped =
    options.all ||
    (options.limit ?? 0) > 0 ||
    ['status', 'exited', 'before', 'since'].some((name) => filters[name]?.length);
  const matchesFilters = (container: Container): boolean =>
    (includesStopped || container.isRunning) &&
    Object.entries(filters).every(([name, values]) => {
      const matchesValue = (value: string): boolean => filterPredicates[name]?.(container, value, table) === true;
      return values.length === 0 || (name === 'label' ? values.every(matchesValue) : values.some(matchesValue));
    });
  const selected = table
    .all()
    .filter(matchesFilters)
    .sort((a, b) => compareTimestamps(b.record.createdAt, a.record.createdAt));
  return (options.limit ? selected.slice(0, options.limit) : selected).map((container) =>
    toContainerSummary(container, now),
  );
}
