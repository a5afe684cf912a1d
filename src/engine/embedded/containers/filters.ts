import { hasLabel, PatternMatcher, parseFlagValues } from '../../../model/filters/index.ts';
import { compareTimestamps } from '../../../model/index.ts';
import type { ContainerFilters } from '../../interface/local.ts';
import { embeddedError } from '../errors.ts';
import type { Container } from './container.ts';
import { toContainerState } from './inspect.ts';
import { isInNetwork, type ListedPort, listedPorts } from './networks.ts';
import { isTaskContainer, namesOf } from './record.ts';
import type { ContainerTable } from './table.ts';

type Predicate = (container: Container) => boolean;

/** Parses one value of a filter. Returns `undefined` if the value is invalid. */
type FilterParser = (value: string, table: ContainerTable, matcher: PatternMatcher) => Predicate | undefined;

const statuses = ['created', 'restarting', 'running', 'removing', 'paused', 'exited', 'dead'];
const healthStatuses = ['starting', 'healthy', 'unhealthy', 'none'];

function nameFilter(pattern: string, matcher: PatternMatcher): Predicate {
  const matches = matcher.compile(pattern);
  // As in Docker, a pattern that is not a valid regular expression is compared literally.
  if (matches === undefined) return ({ record }) => namesOf(record).includes(pattern);
  return ({ record }) => namesOf(record).some((name) => matches(name) || matches(`/${name}`));
}

/** Parses a port or a range with an optional protocol, such as `80` or `8000-8080/udp`. */
function portFilter(value: string, field: keyof ListedPort): Predicate | undefined {
  const [, first, last = first, protocol = 'tcp'] = /^(\d+)(?:-(\d+))?(?:\/(\w+))?$/.exec(value) ?? [];
  if (first === undefined || Number(last) < Number(first)) return undefined;
  const isInRange = (port: number) => port >= Number(first) && port <= Number(last);
  return ({ record }) => listedPorts(record).some((port) => port.Type === protocol && isInRange(Number(port[field])));
}

function ageFilter({ record: other }: Container, side: 'before' | 'since'): Predicate {
  return ({ record }) =>
    Math.sign(compareTimestamps(record.createdAt, other.createdAt)) === (side === 'since' ? 1 : -1);
}

const parsers: Readonly<Record<string, FilterParser>> = {
  id:
    (value) =>
    ({ record }) =>
      record.id.startsWith(value),
  name: (value, _table, matcher) => nameFilter(value, matcher),
  status: (value) => (statuses.includes(value) ? ({ record }) => toContainerState(record).Status === value : undefined),
  exited: (value) =>
    /^-?\d+$/.test(value)
      ? ({ record: { state } }) => state.kind === 'exited' && state.exitCode === Number(value)
      : undefined,
  // The API has replaced image names with image IDs.
  ancestor:
    (value) =>
    ({ record }) =>
      record.image.id === value,
  label: (value) => {
    const [name = ''] = value.split('=', 1);
    return ({ record: { create, image } }) => {
      const isOverridden = Object.hasOwn(create.Labels ?? {}, name);
      return hasLabel((isOverridden ? create.Labels : image.config.Labels) ?? {}, value);
    };
  },
  volume:
    (value) =>
    ({ record }) =>
      record.mounts.some(
        (mount) =>
          mount.target === value || (mount.kind !== 'tmpfs' && (mount.volumeName === value || mount.source === value)),
      ),
  network:
    (value) =>
    ({ record }) =>
      isInNetwork(record, value),
  before: (value, table) => ageFilter(table.require(value), 'before'),
  since: (value, table) => ageFilter(table.require(value), 'since'),
  'is-task':
    (value) =>
    ({ record }) =>
      isTaskContainer(record) === parseFlagValues([value]),
  health: (value) =>
    healthStatuses.includes(value) ? ({ health }) => (health?.Status ?? 'none') === value : undefined,
  expose: (value) => portFilter(value, 'PrivatePort'),
  publish: (value) => portFilter(value, 'PublicPort'),
  isolation: (value) => () => value === 'default',
};

/**
 * Parses the Engine API's container filters. A container must match one value of each filter, and all values of `label`.
 *
 * @throws {RucheError} If a filter is invalid, even if there are no containers.
 */
export function containerFilter(filters: ContainerFilters, table: ContainerTable): Predicate {
  const invalid = (filter: string) => embeddedError('container-filter-invalid', { filter });
  for (const name of Object.keys(filters)) if (!Object.hasOwn(parsers, name)) throw invalid(name);
  if (parseFlagValues(filters['is-task']) === 'invalid') throw invalid(`is-task=[${filters['is-task']?.join(' ')}]`);
  const matcher = new PatternMatcher();
  const groups = Object.entries(filters).flatMap(([name, values]) => {
    const predicates = values.map((value) => {
      const predicate = parsers[name]?.(value, table, matcher);
      if (predicate === undefined) throw invalid(`${name}=${value}`);
      return predicate;
    });
    return name === 'label' || values.length === 0 ? predicates.map((predicate) => [predicate]) : [predicates];
  });
  return (container) => groups.every((group) => group.some((predicate) => predicate(container)));
}
