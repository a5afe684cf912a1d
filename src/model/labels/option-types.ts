// The values of the `ruche.container.*` labels. They reach a container runtime, so each is parsed into a typed value.
import { formatAddress, parseAddress } from '../address/address.ts';
import type { LabelType } from './value-types.ts';

/** The limit on the entries of a list. The scheduler goes through some of the lists for each node. */
const MAX_ENTRIES = 64;
const MAX_PATH_LENGTH = 240;
const MAX_PORT = 65_535;

/** A list whose entries are separated by commas. It is invalid if it is empty or if one entry is invalid. */
function listType<T>(name: string, example: string, parseEntry: (text: string) => T | undefined) {
  const parse = (text: string) => {
    const entries = text.split(',', MAX_ENTRIES + 1).map((entry) => parseEntry(entry.trim()));
    const valid = entries.filter((entry) => entry !== undefined);
    return valid.length === entries.length && valid.length <= MAX_ENTRIES ? valid : undefined;
  };
  const expected = `a comma-separated list of up to ${MAX_ENTRIES} entries such as ${example}`;
  return { name: `list of \`${name}\``, expected, parse } satisfies LabelType<readonly T[]>;
}

/** Parses a size such as `512m` or `1.5GiB` into bytes. All units are powers of 1,024, and -1 means no limit. */
export function parseSize(text: string): number | undefined {
  if (text === '-1') return -1;
  const [, amount, unit = ''] = /^(\d+(?:\.\d*)?|\.\d+) ?(?:([kmgtp])(?:i?b)?|b)?$/i.exec(text) ?? [];
  const power = unit === '' ? 0 : 'kmgtp'.indexOf(unit.toLowerCase()) + 1;
  const bytes = Math.floor(Number(amount) * 1024 ** power);
  // A fraction of a byte would become 0, which means no limit.
  if (bytes === 0 && Number(amount) > 0) return undefined;
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}

/** The parsed value is in bytes. */
export const sizeType: LabelType<number> = {
  name: 'size',
  expected: 'a positive size such as 256m',
  parse: (text) => {
    const bytes = parseSize(text);
    return bytes !== undefined && bytes > 0 ? bytes : undefined;
  },
};

export const sizeLimitType: LabelType<number> = {
  name: 'size, or -1',
  expected: 'a positive size such as 2g, or -1 for no limit',
  parse: (text) => (text === '-1' ? -1 : sizeType.parse(text)),
};

export const percentType: LabelType<number> = {
  name: '0 to 100',
  expected: 'a whole number from 0 to 100',
  parse: (text) => (/^(100|\d{1,2})$/.test(text) ? Number(text) : undefined),
};

/** The list format of cpuset(7). */
export const cpusetType: LabelType<string> = {
  name: 'list of numbers and ranges',
  expected: 'a list such as 0-2,4',
  parse: (text) => {
    const isRange = (entry: string) => {
      const [, first, last = first] = /^(\d{1,4})(?:-(\d{1,4}))?$/.exec(entry) ?? [];
      return Number(first) <= Number(last);
    };
    return text.split(',').every(isRange) ? text : undefined;
  },
};

/**
 * Reports whether a path is absolute and has only one spelling. A privilege names a device by its path, so `..` must not
 * lead from a granted path to another device.
 */
function isCleanPath(path: string): boolean {
  return path.length <= MAX_PATH_LENGTH && /^(\/[\w.+@=#-]+)+$/.test(path) && !/\/\.\.?(\/|$)/.test(path);
}

/** Reports whether a service can name this path as a device of its node. */
export function isDevicePath(path: string): boolean {
  return isCleanPath(path) && `${path}/`.startsWith('/dev/');
}

export interface DeviceMapping {
  /** A device node, or a directory of device nodes. */
  readonly source: string;
  readonly target: string;
  /** A combination of `r`, `w` and `m` (mknod). */
  readonly permissions: string;
}

const PERMISSIONS = /^[rwm]{1,3}$/;

export const devicesType = listType(
  'PATH[:TARGET][:rwm]',
  '/dev/fuse or /dev/ttyUSB0:/dev/zigbee:rw',
  (text): DeviceMapping | undefined => {
    const [source = '', ...rest] = text.split(':');
    const permissions = PERMISSIONS.test(rest.at(-1) ?? '') ? rest.pop() : undefined;
    const [target = source, extra] = rest;
    if (!isDevicePath(source) || !isCleanPath(target) || extra !== undefined) return undefined;
    return { source, target, permissions: permissions ?? 'rwm' };
  },
);

export interface DeviceCgroupRule {
  readonly type: 'a' | 'b' | 'c';
  /** An absent number matches all devices. */
  readonly major?: number;
  readonly minor?: number;
  readonly access: string;
}

/** Parses a rule in the format of the kernel's `devices.allow`, such as `c 189:* rwm`. */
export function parseDeviceCgroupRule(text: string): DeviceCgroupRule | undefined {
  const [, letter, major, minor, access] = /^([abc]) (\d{1,7}|\*):(\d{1,7}|\*) ([rwm]{1,3})$/.exec(text) ?? [];
  const type = (['a', 'b', 'c'] as const).find((each) => each === letter);
  if (type === undefined || access === undefined) return undefined;
  return {
    type,
    ...(major !== '*' && { major: Number(major) }),
    ...(minor !== '*' && { minor: Number(minor) }),
    access,
  };
}

export const deviceCgroupRulesType = listType('TYPE MAJOR:MINOR rwm', '"c 189:* rwm"', (text) =>
  parseDeviceCgroupRule(text) === undefined ? undefined : text,
);

export type SecurityOption = { readonly kind: 'apparmor'; readonly profile: string } | { readonly kind: 'systempaths' };

/** Only the options for which `ContainerSpec.Privileges` has no field. */
export const securityOptionsType = listType(
  'apparmor=PROFILE` and `systempaths=unconfined',
  'apparmor=PROFILE or systempaths=unconfined',
  (text): SecurityOption | undefined => {
    if (text === 'systempaths=unconfined') return { kind: 'systempaths' };
    const profile = /^apparmor=([\w/][\w./-]{0,127})$/.exec(text)?.[1];
    return profile === undefined ? undefined : { kind: 'apparmor', profile };
  },
);

/** A request for devices that CDI specifications describe. Without a `kind`, it means the GPUs of any vendor. */
export type GpuRequest = { readonly kind?: string } & (
  | { readonly select: 'all' }
  | { readonly select: 'count'; readonly count: number }
  | { readonly select: 'name'; readonly name: string }
);

/** The syntax of kinds and device names in the Container Device Interface (CDI). */
export const CDI_KIND = /^[a-zA-Z][\w.-]{0,126}\/[a-zA-Z0-9][\w.-]{0,62}$/;
export const CDI_NAME = /^[a-zA-Z0-9][\w.:-]{0,127}$/;

function parseGpuRequest(text: string): GpuRequest | undefined {
  const [, prefix, separator = ':', value = text] = /^([^:=]+)([:=])(.*)$/.exec(text) ?? [];
  // `device=NAME` is the syntax of `docker run --gpus`.
  const kind = prefix === 'device' && separator === '=' ? undefined : prefix;
  if (kind !== undefined && !CDI_KIND.test(kind)) return undefined;
  const scope = kind === undefined ? {} : { kind };
  if (value === 'all') return { ...scope, select: 'all' };
  if (separator === '=') return CDI_NAME.test(value) ? { ...scope, select: 'name', name: value } : undefined;
  return /^[1-9]\d{0,2}$/.test(value) ? { ...scope, select: 'count', count: Number(value) } : undefined;
}

/** The inverse of `gpusType.parse`, for one entry. */
export function formatGpuRequest(request: GpuRequest): string {
  if (request.select === 'name') return `${request.kind ?? 'device'}=${request.name}`;
  const amount = request.select === 'all' ? 'all' : String(request.count);
  return request.kind === undefined ? amount : `${request.kind}:${amount}`;
}

export const gpusType = listType(
  'all`, `COUNT`, `device=NAME`, `KIND:COUNT` and `KIND=NAME',
  '1, all, device=0, nvidia.com/gpu:2 or nvidia.com/gpu=0',
  parseGpuRequest,
);

export interface PublishAddress {
  /** An IPv4 address in its canonical form. */
  readonly address: string;
  /** The published ports that the entry applies to. Absent for all ports. Port 0 stands for those without a number. */
  readonly ports?: { readonly first: number; readonly last: number; readonly protocol: string };
}

function parsePublishAddress(text: string): PublishAddress | undefined {
  const [, host = '', first, last = first, protocol = 'tcp'] =
    /^([\d.]{7,15})(?::(\d{1,5})(?:-(\d{1,5}))?(?:\/(tcp|udp|sctp))?)?$/.exec(text) ?? [];
  const parsed = parseAddress(host);
  if (parsed === undefined || parsed.value === 0n || formatAddress(parsed) !== host) return undefined;
  if (first === undefined) return { address: host };
  const ports = { first: Number(first), last: Number(last), protocol };
  return ports.first <= ports.last && ports.last <= MAX_PORT ? { address: host, ports } : undefined;
}

export const publishAddressesType = listType(
  'ADDRESS[:PORT[-LAST][/PROTOCOL]]',
  '127.0.0.1, 127.0.0.1:5432 or 10.0.0.5:7000-7010/udp (IPv4 only)',
  parsePublishAddress,
);
