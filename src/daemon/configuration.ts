import { readFile } from 'node:fs/promises';
import { secureListener } from '../api/index.ts';
import { messageOf, RucheError } from '../base/index.ts';
import { nearestName, parseAddress, parseGenericResources, parsePrefix } from '../model/index.ts';
import { isAddress, isAddressOrPort, type NodeConfig, splitAddress } from '../node/index.ts';
import { daemonError } from './errors.ts';

/** Where the daemon looks when it is not told otherwise. */
export const CONFIGURATION_FILE = '/etc/ruche/ruche.json';

/** All that an operator can set. Every key of the file has one line in `fields`. */
export interface Configuration extends NodeConfig {
  /** Members of this group may use the socket, which makes them root on every node. */
  readonly group: string;
  /** Addresses `host:port` to listen on besides the socket; need `tlsVerify`, or `insecureLoopback` on loopback. */
  readonly listen: readonly string[];
  readonly tlsVerify: boolean;
  readonly tlsCa: string;
  readonly tlsCert: string;
  readonly tlsKey: string;
  readonly insecureLoopback: boolean;
  /** Where `/metrics`, `/health` and `/ready` are served, `host:port` or a port of loopback; empty: nowhere. */
  readonly metricsAddress: string;
}

/** Characters of a wrong value that are shown. */
const SHOWN_LENGTH = 80;

interface Field {
  readonly default: Configuration[keyof Configuration];
  /** For people, after "must be". */
  readonly expected: string;
  readonly accepts: (value: unknown) => boolean;
}

const isText = (value: unknown): boolean => typeof value === 'string' && value !== '';
const isTexts = (value: unknown): boolean => Array.isArray(value) && value.every(isText);
/** RFC 1123, with the underscore that some machines have. */
const isHostname = (value: unknown): boolean =>
  typeof value === 'string' &&
  (value === '' || /^(?=.{1,253}$)[\w]([\w-]{0,61}[\w])?(\.[\w]([\w-]{0,61}[\w])?)*$/.test(value));
const isAddressOrSubnet = (value: string): boolean =>
  (value.includes('/') ? parsePrefix(value) : parseAddress(value)) !== undefined;
const isPath = (value: unknown): boolean => typeof value === 'string' && value.startsWith('/');
const path = (fallback: string): Field => ({ default: fallback, expected: 'an absolute path', accepts: isPath });
const optionalPath = (): Field => ({
  default: '',
  expected: 'an absolute path',
  accepts: (value) => value === '' || isPath(value),
});
const texts = (what: string): Field => ({ default: [], expected: `a list of ${what}`, accepts: isTexts });
const flag = (): Field => ({
  default: false,
  expected: 'true or false',
  accepts: (value) => typeof value === 'boolean',
});
const amount = (what: string, accepts: (value: number) => boolean): Field => ({
  default: 0,
  expected: `${what}, or 0 for all of the machine's`,
  accepts: (value) => typeof value === 'number' && value >= 0 && accepts(value),
});
const oneOf = (fallback: string, ...values: string[]): Field => ({
  default: fallback as Configuration['engine'],
  expected: `one of ${values.join(', ')}`,
  accepts: (value) => typeof value === 'string' && values.includes(value),
});

const fields: { readonly [K in keyof Configuration]: Field } = {
  socket: path('/run/ruche/ruche.sock'),
  group: { default: 'ruche', expected: 'the name of a group', accepts: isText },
  stateDirectory: path('/var/lib/ruche'),
  runDirectory: path('/run/ruche'),
  hostname: { default: '', expected: 'a host name', accepts: isHostname },
  offerCpus: amount('a number of processors', Number.isFinite),
  offerMemoryBytes: amount('a whole number of bytes', Number.isSafeInteger),
  nodeGenericResources: {
    default: [],
    expected: 'a list such as "gpu=UUID1", "gpu=UUID2" or "ssd=4"; a kind has names or one number',
    accepts: (value) => isTexts(value) && parseGenericResources(value as readonly string[]) !== undefined,
  },
  engine: oneOf('embedded', 'embedded', 'docker'),
  dockerSocket: path('/var/run/docker.sock'),
  listen: {
    default: [],
    expected: 'a list of addresses such as "127.0.0.1:2376"',
    accepts: (value) => Array.isArray(value) && value.every(isAddress),
  },
  tlsVerify: flag(),
  tlsCa: optionalPath(),
  tlsCert: optionalPath(),
  tlsKey: optionalPath(),
  insecureLoopback: flag(),
  metricsAddress: {
    default: '',
    expected: 'an address such as "127.0.0.1:9323", or a port of loopback such as "9323"',
    accepts: (value) => value === '' || isAddressOrPort(value),
  },
  insecureRegistries: texts('registries such as "registry.example:5000"'),
  registryMirrors: texts('addresses such as "https://mirror.example"'),
  preferLocalImages: flag(),
  sharedImages: optionalPath(),
  bootIdFile: optionalPath(),
  labels: texts('labels such as "zone=a"'),
  publishAddresses: {
    default: [],
    expected: 'a list of addresses or subnets such as "192.0.2.1", "10.0.0.0/8" or "2001:db8::1"',
    accepts: (value) => Array.isArray(value) && value.every((one) => typeof one === 'string' && isAddressOrSubnet(one)),
  },
  logLevel: oneOf('info', 'error', 'warn', 'info', 'debug'),
};

/** A value that a flag of the command line gives to a key. */
export interface FlagValue {
  /** With its dashes. */
  readonly flag: string;
  readonly value: unknown;
}

export type FlagValues = { readonly [K in keyof Configuration]?: FlagValue };

/**
 * Reads the file and lays flags over it. A file that was not asked for by name may be absent. All that is wrong in both is told at
 * once.
 */
export async function readConfiguration(file: string | undefined, flags: FlagValues = {}): Promise<Configuration> {
  return parseConfiguration(await readText(file), file ?? CONFIGURATION_FILE, flags);
}

async function readText(file: string | undefined): Promise<string> {
  try {
    return await readFile(file ?? CONFIGURATION_FILE, 'utf8');
  } catch (error) {
    const isAbsent = error instanceof Error && 'code' in error && error.code === 'ENOENT';
    if (isAbsent && file === undefined) return '{}';
    throw daemonError('configuration-unreadable', {
      file: file ?? CONFIGURATION_FILE,
      reason: messageOf(error),
      cause: error,
    });
  }
}

/**
 * Checks every key and flag; an unknown key is refused with the nearest known, a wrong value with what is expected. One problem is
 * thrown as it is, several as `configuration-problems`, which lists them.
 */
export function parseConfiguration(text: string, file: string, flags: FlagValues = {}): Configuration {
  const given = new Map<string, unknown>(Object.entries(readObject(text, file)));
  const problems = [...given].flatMap(([key, value]) => problemOf(file, key, value));
  for (const [key, one] of Object.entries(flags)) {
    problems.push(...flagProblem(key as keyof Configuration, one));
    given.set(key, one.value);
  }
  problems.push(...missingTls(file, given), ...unsafeListeners(given));
  const [first] = problems;
  if (problems.length === 1 && first !== undefined) throw first;
  if (first !== undefined)
    throw daemonError('configuration-problems', { problems: problems.map(({ message }) => message).join('\n') });
  const all = Object.entries(fields).map(([key, field]) => [key, given.has(key) ? given.get(key) : field.default]);
  return Object.fromEntries(all) as Configuration; // every key was checked by its own field above
}

function readObject(text: string, file: string): object {
  let raw: unknown;
  try {
    raw = JSON.parse(text);
  } catch (error) {
    throw daemonError('configuration-unreadable', { file, reason: messageOf(error), cause: error });
  }
  if (typeof raw !== 'object' || raw === null || Array.isArray(raw)) {
    throw daemonError('configuration-unreadable', { file, reason: 'it must hold one JSON object' });
  }
  return raw;
}

function problemOf(file: string, key: string, value: unknown): RucheError[] {
  const field = Object.hasOwn(fields, key) ? fields[key as keyof Configuration] : undefined;
  if (field === undefined)
    return [daemonError('configuration-key-unknown', { file, key, nearest: nearestName(key, Object.keys(fields)) })];
  if (field.accepts(value)) return [];
  return [daemonError('configuration-value-wrong', { file, key, expected: field.expected, value: shown(value) })];
}

function flagProblem(key: keyof Configuration, { flag, value }: FlagValue): RucheError[] {
  const { accepts, expected } = fields[key];
  return accepts(value) ? [] : [daemonError('flag-value-wrong', { flag, expected, value: shown(value) })];
}

/** With client certificates all three files are needed; which of them are there is seen when they are read. */
function missingTls(file: string, given: ReadonlyMap<string, unknown>): RucheError[] {
  if (given.get('tlsVerify') !== true) return [];
  return ['tlsCa', 'tlsCert', 'tlsKey']
    .filter((key) => (given.get(key) ?? '') === '')
    .map((key) =>
      daemonError('configuration-value-wrong', { file, key, expected: 'the path of a PEM file with "tlsVerify"' }),
    );
}

/** Of values that are wrong themselves nothing follows. */
function unsafeListeners(given: ReadonlyMap<string, unknown>): RucheError[] {
  const usable = (key: 'listen' | 'tlsVerify' | 'insecureLoopback'): unknown => {
    const value = given.has(key) ? given.get(key) : fields[key].default;
    return fields[key].accepts(value) ? value : undefined;
  };
  const [listen, tlsVerify, insecureLoopback] = [usable('listen'), usable('tlsVerify'), usable('insecureLoopback')];
  if (!Array.isArray(listen) || tlsVerify !== false || typeof insecureLoopback !== 'boolean') return [];
  return unsafeAddresses(listen, insecureLoopback);
}

/** For people: long values are cut. */
function shown(value: unknown): string {
  const text = JSON.stringify(value);
  return text.length <= SHOWN_LENGTH ? text : `${text.slice(0, SHOWN_LENGTH)}…`;
}

/** What is wrong with serving the API on each of these addresses without TLS. */
function unsafeAddresses(addresses: readonly string[], insecureLoopback: boolean): RucheError[] {
  return addresses.flatMap((address) => {
    try {
      secureListener({ kind: 'tcp', ...splitAddress(address), insecureLoopback });
      return [];
    } catch (error) {
      if (error instanceof RucheError) return [error];
      throw error;
    }
  });
}
