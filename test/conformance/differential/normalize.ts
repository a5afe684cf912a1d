import { isDocument } from './scenario.ts';
import type { Outcome, Step } from './steps.ts';

/** Replacements for values that differ between any two servers, even if both run Docker. */
const placeholders: ReadonlyArray<readonly [RegExp, string]> = [
  [/\b[0-9a-f]{64}\b/g, '<id64>'],
  [/\b[0-9a-z]{25}\b/g, '<id>'],
  [/\b[0-9a-f]{12}\b/g, '<id12>'],
  [/(?!0001)\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z/g, '<time>'],
  [/\b([0-9a-f]{2}:){5}[0-9a-f]{2}\b/g, '<mac>'],
  // Automatic subnets depend on the other seeds, and addresses depend on the order of allocation.
  [/\b(10|169|172|198)\.\d+\.\d+\.\d+\b/g, '<ip>'],
  [/(Less than a second|About a minute|\d+ (second|minute)s?)/g, '<duration>'],
];

/** Numbers that depend on the host or on the other seeds, if they are not zero. */
const variableNumbers = new Set(['Index', 'Pid', 'PID', 'Created']);
/** Paths in the server's state directory. */
const hostPaths = new Set([
  'ResolvConfPath',
  'HostnamePath',
  'HostsPath',
  'LogPath',
  'SandboxKey',
  'LowerDir',
  'MergedDir',
  'UpperDir',
  'WorkDir',
]);
/** Lists whose order is not defined. */
const unorderedLists = new Set(['VirtualIPs', 'NetworksDeleted', 'Ports', 'Aliases', 'Env', 'Mounts']);
/** Fields with an address that the server chose from a subnet. */
const allocatedAddresses = new Set(['Addr', 'Addresses', 'IPAddress', 'IPv4Address']);
const FIRST_DYNAMIC_PORT = 30_000;
const FRAME_HEADER_LENGTH = 8;

/**
 * Makes the responses of different servers comparable. An ID is replaced with the name of its object, so that a
 * reference to the wrong object is still a difference.
 */
export class Normalizer {
  readonly #prefix: string;
  readonly #names = new Map<string, string>();

  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  addName(id: string, name: string): void {
    if (this.#names.has(id)) return;
    // The name of a task's container contains the IDs of the task and possibly of its node.
    const stable = name.replace(/[0-9a-z]{25}/g, '*');
    this.#names.set(id, `<id of ${stable}>`);
    this.#names.set(id.slice(0, 12), `<short id of ${stable}>`);
  }

  normalize(step: Step, { status, body }: Outcome): Outcome {
    if (step.kind === 'cli') {
      const { stdout = '', stderr = '' } = body as Record<string, string>;
      // The CLI prints a container's networks by iterating over a Go map, so their order is random.
      const text = step.args.at(-1)?.endsWith('{{.Networks}}')
        ? stdout.replace(/\S+$/gm, (names) => names.split(',').sort().join(','))
        : stdout;
      return { status, body: { stdout: this.#lines(text).sort(), message: this.#text(stderr).trim() } };
    }
    if (Buffer.isBuffer(body)) {
      const lines = logLines(body).map((line) => this.#text(line));
      // Docker interleaves the logs of a service's tasks in any order.
      return { status, body: step.path.startsWith('/services/') ? lines.sort() : lines };
    }
    return { status, body: Array.isArray(body) ? this.#ownObjects(body) : this.#value(body, '') };
  }

  #lines(text: string): string[] {
    return this.#text(text)
      .split('\n')
      .filter((line) => line !== '');
  }

  /** Drops the objects of other seeds from a list, and keys the rest by name. */
  #ownObjects(objects: readonly Record<string, unknown>[]): Record<string, unknown> {
    const entries = objects
      .map((object) => [this.#text(keyOf(object)), object] as const)
      .filter(([key]) => key.includes(this.#prefix))
      .sort(
        ([, a], [, b]) =>
          Date.parse(String(a.CreatedAt)) - Date.parse(String(b.CreatedAt)) || Number(a.Created) - Number(b.Created),
      );
    const result: Record<string, unknown> = {};
    for (const [key, object] of entries) {
      let unique = `[${key}]`;
      while (unique in result) unique = unique.replace(']', "']");
      result[unique] = this.#value(object, '');
    }
    return result;
  }

  #value(value: unknown, key: string): unknown {
    if (typeof value === 'string') {
      if (hostPaths.has(key) && value !== '') return '<path>';
      if (key.endsWith('.vxlanid_list')) return '<vxlan id>';
      return this.#text(allocatedAddresses.has(key) ? value.replace(/^(100\.\d+\.\d+)\.\d+/, '$1.<host>') : value);
    }
    if (typeof value === 'number') {
      if (key === 'PublishedPort' && value >= FIRST_DYNAMIC_PORT) return '<dynamic port>';
      return variableNumbers.has(key) && value !== 0 ? '<number>' : value;
    }
    if (Array.isArray(value)) {
      const items = value.map((item) => this.#value(item, key));
      return unorderedLists.has(key) ? items.sort((a, b) => sortKey(a).localeCompare(sortKey(b))) : items;
    }
    if (!isDocument(value)) return value;
    return Object.fromEntries(
      Object.entries(value).map(([name, member]) => [this.#text(name), this.#value(member, name)]),
    );
  }

  #text(text: string): string {
    const named = text.replace(/\b[0-9a-z]{12,64}\b/g, (id) => this.#names.get(id) ?? id);
    return placeholders.reduce((result, [pattern, placeholder]) => result.replace(pattern, placeholder), named);
  }
}

const sortKey = (value: unknown): string => JSON.stringify(isDocument(value) ? Object.entries(value).sort() : value);

function keyOf({ Name, Names, Spec, ServiceID, Slot, DesiredState, State }: Record<string, unknown>): string {
  if (ServiceID !== undefined) return `${ServiceID} slot ${Slot ?? 0} ${DesiredState}`;
  if (Array.isArray(Names)) return `${Names[0]} ${State}`;
  return String(Name ?? (Spec as { Name?: string }).Name);
}

/** Splits a multiplexed stream into its frames, such as `1 text`, where 1 is the stream. */
function logLines(stream: Buffer): string[] {
  const lines: string[] = [];
  for (let offset = 0; offset < stream.length;) {
    const end = offset + FRAME_HEADER_LENGTH + stream.readUInt32BE(offset + 4);
    lines.push(`${stream[offset]} ${stream.subarray(offset + FRAME_HEADER_LENGTH, end)}`);
    offset = end;
  }
  return lines;
}
