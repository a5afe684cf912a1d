import { parseSize as parseByteSize } from '../../model/index.ts';
import { labError } from '../errors.ts';

/** The first field of a lab's record. Readers accept only this version. */
const FORMAT_VERSION = 1;
/** Hosts use addresses 11 to 250 of the lab's subnet. */
export const MAX_HOSTS = 240;
/** Labs are numbered from 1 to this limit, and the number selects the lab's subnet. */
export const MAX_LABS = 254;

export interface Host {
  readonly name: string;
  readonly role: 'manager' | 'worker';
}

/** The lab configuration that the user requests. */
export interface LabSpec {
  readonly name: string;
  readonly hosts: readonly Host[];
  /** The number of workers that have no host and only simulate their tasks. Defaults to 0. */
  readonly simulatedWorkers?: number;
  /** The capacity that tasks may reserve on each host. 0 means the machine's full capacity. */
  readonly cpus: number;
  readonly memoryBytes: number;
  /** Whether the hosts are joined into one swarm or left standalone. */
  readonly isSwarm: boolean;
  /** The container engine of all hosts. Defaults to the embedded engine. */
  readonly engine?: 'embedded' | 'docker';
  /** Whether images are retained after the lab is removed. An existing lab keeps its original setting. */
  readonly keepsImages?: boolean;
  /** Whether each host of the embedded engine has its own image store. Docker Engines always do. */
  readonly separatesImages?: boolean;
  /** Keys of the daemon's configuration file that apply to every host. */
  readonly daemonSettings?: Readonly<Record<string, unknown>>;
}

/** The persisted record of a lab. All resources are derived from it, so a lab can always be removed completely. */
export interface Lab extends LabSpec {
  /** Determines the lab's subnet and the names of its namespaces and links. */
  readonly number: number;
  /** The PID of the process that is building the lab. Absent once the lab is ready. */
  readonly builder?: number;
  /** A human-readable description of the current network partition, if there is one. */
  readonly partition?: string;
}

/** A single RFC 1123 label, because the name is used as the swarm hostname and in the network namespace name. */
const NAME_PATTERN = /^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$/;

/**
 * Returns the hosts of a new lab, managers first. Hosts without a given name are called `node<N>` by position. Throws
 * on invalid or duplicate names.
 */
export function planHosts(managers: number, workers: number, names: readonly string[] = []): Host[] {
  const count = managers + workers;
  if (managers < 1 || count > MAX_HOSTS)
    throw labError('lab-host-count-invalid', { managers, workers, max: MAX_HOSTS });
  if (names.length > count)
    throw labError('lab-name-invalid', { reason: `got ${names.length} names for ${count} hosts` });
  const hosts = Array.from(
    { length: count },
    (_, index): Host => ({
      name: requireName(names[index] ?? `node${index + 1}`),
      role: index < managers ? 'manager' : 'worker',
    }),
  );
  const duplicate = hosts.find(({ name }, index) => hosts.findIndex((other) => other.name === name) !== index);
  if (duplicate !== undefined)
    throw labError('lab-name-invalid', { reason: `${duplicate.name} appears more than once` });
  return hosts;
}

export function requireName(name: string): string {
  if (!NAME_PATTERN.test(name))
    throw labError('lab-name-invalid', {
      reason: `${JSON.stringify(name)} must be 1 to 32 lowercase letters, digits or hyphens, and must not start or end with a hyphen`,
    });
  return name;
}

/** Returns whether the hosts of a lab have one image store. */
export function sharesImages({ engine, separatesImages }: LabSpec): boolean {
  return engine !== 'docker' && separatesImages !== true;
}

/**
 * Returns whether an existing lab has the nodes, capacity, engine and swarm setting of the spec. Daemon settings and separate
 * image stores count only if the spec has them.
 */
export function matchesSpec(lab: Lab, spec: LabSpec): boolean {
  const fingerprint = ({ hosts, cpus, memoryBytes, isSwarm, simulatedWorkers = 0, engine = 'embedded' }: LabSpec) =>
    JSON.stringify([hosts.map(({ name, role }) => [name, role]), cpus, memoryBytes, isSwarm, simulatedWorkers, engine]);
  const { daemonSettings = lab.daemonSettings } = spec;
  const needsSeparateImages = spec.separatesImages === true && sharesImages(lab);
  return (
    !needsSeparateImages &&
    fingerprint(lab) === fingerprint(spec) &&
    JSON.stringify(daemonSettings) === JSON.stringify(lab.daemonSettings)
  );
}

/** Returns the host with this name. The error for an unknown name lists the lab's hosts. */
export function findHost(lab: Lab, name: string): Host {
  const found = lab.hosts.find((host) => host.name === name);
  if (found === undefined)
    throw labError('lab-host-unknown', {
      name,
      lab: lab.name,
      hosts: lab.hosts.map((host) => host.name).join(', '),
    });
  return found;
}

export function encodeLab(lab: Lab): string {
  return `${JSON.stringify({ version: FORMAT_VERSION, ...lab }, undefined, 2)}\n`;
}

/** Parses a lab's record. Throws if it is malformed or has a different format version. */
export function decodeLab(text: string): Lab {
  const { version, ...lab }: { version?: unknown } & Partial<Lab> = JSON.parse(text);
  if (version !== FORMAT_VERSION)
    throw new Error(`unsupported lab record version ${String(version)}, expected ${FORMAT_VERSION}`);
  const { name, number, hosts } = lab;
  const isComplete =
    typeof name === 'string' &&
    Number.isInteger(number) &&
    Array.isArray(hosts) &&
    hosts.every((host: unknown) => typeof host === 'object' && host !== null && 'name' in host);
  if (!isComplete) throw new Error('the lab record is missing a required field');
  return lab as Lab; // `encodeLab` wrote the record, and the fields used in resource names were checked above.
}

/** Parses a size such as `4g` or `512m` into bytes, as the Docker CLI does. */
export function parseSize(text: string): number {
  const bytes = parseByteSize(text);
  if (bytes === undefined || bytes < 0) throw labError('lab-size-invalid', { text });
  return bytes;
}
