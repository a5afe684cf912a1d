import { labError } from '../errors.ts';

/** Written first in a lab's file; a reader takes this version only. */
const FORMAT_VERSION = 1;
/** Addresses 11 to 250 of the lab's subnet are its hosts'. */
export const MOST_HOSTS = 240;
/** Labs of one machine are numbered 1 to this: each has a subnet of its own. */
export const MOST_LABS = 254;

export interface Host {
  readonly name: string;
  readonly role: 'manager' | 'worker';
}

/** What a person asks for. */
export interface LabWish {
  readonly name: string;
  readonly hosts: readonly Host[];
  /** What tasks may reserve on each host; 0: all that the machine has. */
  readonly cpus: number;
  readonly memoryBytes: number;
  /** Whether the hosts are made one swarm, or each is left to itself. */
  readonly isSwarm: boolean;
  /** Whether its images outlast it. A lab that is there goes on as it began. */
  readonly keepsImages?: boolean;
}

/** A lab as its file has it. Everything that it makes on the machine follows from this, so that it is found and removed whole. */
export interface Lab extends LabWish {
  /** Of its subnet, namespaces and links. */
  readonly number: number;
  /** The process that builds it, until it is ready. */
  readonly builder?: number;
  /** How its hosts are parted, in words; absent when they are not. */
  readonly partition?: string;
}

/** RFC 1123, one part: a host's name in the swarm, and of its network namespace. */
const NAME = /^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$/;

/** Hosts with the names that are given, then `node` and their place. Refuses names that can't be, and those that come twice. */
export function hostsOf(managers: number, workers: number, names: readonly string[] = []): Host[] {
  const count = managers + workers;
  if (managers < 1 || count > MOST_HOSTS) throw labError('lab-size-wrong', { managers, workers, most: MOST_HOSTS });
  if (names.length > count) throw labError('lab-names-wrong', { why: `${names.length} names for ${count} hosts` });
  const hosts = Array.from(
    { length: count },
    (_, at): Host => ({
      name: requireName(names[at] ?? `node${at + 1}`),
      role: at < managers ? 'manager' : 'worker',
    }),
  );
  const twice = hosts.find(({ name }, at) => hosts.findIndex((other) => other.name === name) !== at);
  if (twice !== undefined) throw labError('lab-names-wrong', { why: `${twice.name} comes twice` });
  return hosts;
}

export function requireName(name: string): string {
  if (!NAME.test(name))
    throw labError('lab-names-wrong', {
      why: `${JSON.stringify(name)} is not of 1 to 32 small letters, digits and -`,
    });
  return name;
}

/** Whether a lab is the one that is asked for. */
export function isWished(lab: Lab, wish: LabWish): boolean {
  const shown = ({ hosts, cpus, memoryBytes, isSwarm }: LabWish) =>
    JSON.stringify([hosts.map(({ name, role }) => [name, role]), cpus, memoryBytes, isSwarm]);
  return shown(lab) === shown(wish);
}

/** The host of this name; refuses with those that there are. */
export function hostOf(lab: Lab, name: string): Host {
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

/** Throws when it is not a lab's file of this version. */
export function decodeLab(text: string): Lab {
  const { version, ...lab }: { version?: unknown } & Partial<Lab> = JSON.parse(text);
  if (version !== FORMAT_VERSION) throw new Error(`its version is ${String(version)}, not ${FORMAT_VERSION}`);
  const { name, number, hosts } = lab;
  const isWhole =
    typeof name === 'string' &&
    Number.isInteger(number) &&
    Array.isArray(hosts) &&
    hosts.every((host: unknown) => typeof host === 'object' && host !== null && 'name' in host);
  if (!isWhole) throw new Error('it lacks a field');
  return lab as Lab; // written by `encodeLab`; what names things on the machine was looked at above
}

const UNITS: Readonly<Record<string, number>> = { '': 1, b: 1, k: 1024, m: 1024 ** 2, g: 1024 ** 3, t: 1024 ** 4 };

/** Bytes of `4g`, `512m` and the like, as the docker CLI takes them. */
export function parseSize(text: string): number {
  const [, number = '', unit = ''] = /^([0-9]+(?:\.[0-9]+)?) ?([bkmgt]?)(?:i?b)?$/i.exec(text) ?? [];
  const bytes = Math.round(Number(number || Number.NaN) * (UNITS[unit.toLowerCase()] ?? Number.NaN));
  if (!Number.isSafeInteger(bytes)) throw labError('lab-size-text-wrong', { text });
  return bytes;
}
