/**
 * The compact form of port ranges in log entries and snapshots.
 *
 * The Docker API lists every port of a range, and a service has up to four copies of that list, so a range of 10,000
 * ports would not fit in an entry. In a packed list, the pair `[count, period]` stands for `count` items, each of which
 * is the successor of the item `period` places before it. The period is 2 if a range alternates between TCP and UDP.
 */
import { equalCanonical, type PortConfig, type Service, type Task, type TaskTemplate } from '../../model/index.ts';
import type { Precondition } from '../change.ts';
import type { TableName, Tables } from '../tables.ts';

/** Shorter lists are written as they are. */
const MIN_PACKED_ITEMS = 64;
/** A range can alternate between three protocols. */
const PERIODS = [1, 2, 3];

type Run = readonly [count: number, period: number];
/** Returns the item for the next port number, or `undefined` if the item cannot be part of a range. */
type Successor<T> = (item: T) => T | undefined;

const isRun = (item: unknown): item is Run => Array.isArray(item);

function pack<T>(items: readonly T[], successor: Successor<T>): readonly (T | Run)[] {
  if (items.length < MIN_PACKED_ITEMS) return items;
  const follows = (index: number, period: number) => {
    const earlier = items[index - period];
    const expected = earlier === undefined ? undefined : successor(earlier);
    return expected !== undefined && index < items.length && equalCanonical(expected, items[index]);
  };
  const packed: (T | Run)[] = [];
  let runEnd = 0;
  for (const [index, item] of items.entries()) {
    if (index < runEnd) continue;
    const period = PERIODS.find((each) => follows(index, each));
    if (period === undefined) {
      packed.push(item);
      continue;
    }
    runEnd = index;
    while (follows(runEnd, period)) runEnd++;
    packed.push([runEnd - index, period]);
  }
  return packed;
}

function unpack<T>(packed: readonly T[], successor: Successor<T>): readonly T[] {
  if (!packed.some(isRun)) return packed;
  const items: T[] = [];
  for (const item of packed) {
    if (!isRun(item)) {
      items.push(item);
      continue;
    }
    const [count, period] = item;
    for (let added = 0; added < count; added++) {
      const earlier = items.at(-period);
      const next = earlier === undefined ? undefined : successor(earlier);
      if (next === undefined) throw new RangeError('a port range is malformed');
      items.push(next);
    }
  }
  return items;
}

/** Ending a range at the last port also bounds what a corrupt count can allocate. */
const MAX_PORT = 65_535;

function nextPort(port: PortConfig): PortConfig | undefined {
  const { PublishedPort, TargetPort } = port;
  if (PublishedPort === undefined || TargetPort === undefined || !(PublishedPort < MAX_PORT)) return undefined;
  return { ...port, PublishedPort: PublishedPort + 1, TargetPort: TargetPort + 1 };
}

function nextPrecondition(precondition: Precondition): Precondition | undefined {
  if (precondition.kind !== 'portFree') return undefined;
  const [protocol, number] = precondition.port.split('/');
  return Number(number) < MAX_PORT ? { ...precondition, port: `${protocol}/${Number(number) + 1}` } : undefined;
}

/** The result is only for the encoder. */
export const packPreconditions = (list: readonly Precondition[]): readonly unknown[] => pack(list, nextPrecondition);

/** @throws {RangeError} If a range is malformed. */
export const unpackPreconditions = (list: readonly Precondition[]) => unpack(list, nextPrecondition);

/** Returns the number of items that a list of ports has in its packed form. */
export const packedPortCount = (ports: readonly PortConfig[]): number => pack(ports, nextPort).length;

/** The result is only for the encoder. */
export function packPorts(table: TableName, object: Tables[TableName]): unknown {
  // The lists do not have their declared type until `unpackPorts` has restored them.
  return mapPortLists(table, object, (ports) => pack(ports, nextPort) as readonly PortConfig[]);
}

/** @throws {RangeError} If a range is malformed. */
export function unpackPorts<T>(table: TableName, object: T): T {
  return mapPortLists(table, object, (ports) => unpack(ports, nextPort));
}

type MapPorts = (ports: readonly PortConfig[]) => readonly PortConfig[];

/** Applies a function to every list of ports in an object. It copies only the parts that change. */
function mapPortLists<T>(table: TableName, object: T, map: MapPorts): T {
  // This is a hot path when a snapshot has a million tasks, few of which have ports.
  const mayHavePorts =
    table === 'task' ? (object as Task | undefined)?.Status?.PortStatus : table === 'service' || table === 'template';
  if (!mayHavePorts) return object;
  const inPorts = <Holder extends { readonly Ports?: readonly PortConfig[] }>(holder: Holder): Holder => {
    const Ports = holder.Ports && map(holder.Ports);
    return Ports === holder.Ports ? holder : { ...holder, Ports };
  };
  const inSpec = <Spec extends Pick<TaskTemplate, 'EndpointSpec'>>(spec: Spec) =>
    mapField(spec, 'EndpointSpec', inPorts);
  // The table determines the type of the object.
  if (table === 'task')
    return mapField(object as Task, 'Status', (status) => mapField(status, 'PortStatus', inPorts)) as T;
  if (table === 'template') return inSpec(object as TaskTemplate) as T;
  const withSpecs = mapField(mapField(object as Service, 'Spec', inSpec), 'PreviousSpec', inSpec);
  return mapField(withSpecs, 'Endpoint', (endpoint) => mapField(inPorts(endpoint), 'Spec', inPorts)) as T;
}

/** A decoded object has not been validated yet, so it may be absent. */
function mapField<T, K extends keyof T>(object: T, key: K, map: (value: NonNullable<T[K]>) => T[K]): T {
  const before = object?.[key];
  if (before === undefined || before === null) return object;
  const after = map(before);
  return after === before ? object : { ...object, [key]: after };
}
