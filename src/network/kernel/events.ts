import type { Item } from '../plan/items.ts';

/** A change that the kernel reports. */
export interface KernelChange {
  /**
   * Identifies the object, without its device. `ip monitor` resolves device names of other namespaces in its own
   * namespace, so they are wrong.
   */
  readonly subject: string;
  /** The object's new state. Absent if the object was deleted. */
  readonly state?: string;
}

export interface KernelEvent extends KernelChange {
  /** The namespace ID (nsid) as seen from the host. Absent for the host namespace. */
  readonly namespaceId?: number;
}

/** Returns the events that leave an item in its planned state, or none if `ip monitor` does not report such items. */
export function expectedChanges(item: Item): readonly KernelChange[] {
  switch (item.kind) {
    case 'link':
      return [{ subject: `link ${item.name}`, state: linkState(item.mtu, item.master, true) }];
    case 'address':
      return [{ subject: `address ${item.address}`, state: '' }];
    case 'route':
      if (item.isInitial || item.isFallback || item.table !== undefined) return [];
      return [{ subject: routeSubject(item.to, item.via), state: item.via ?? '' }];
    case 'neighbor':
      return [{ subject: `neighbor ${item.address}`, state: item.mac }];
    case 'forwarding':
      return [
        { subject: `forwarding ${item.mac}`, state: item.node },
        { subject: `bridging ${item.mac}`, state: '' },
      ];
    case 'setting':
      return item.name === 'ipv4/ip_forward' ? [{ subject: FORWARDING, state: item.value }] : [];
    case 'rules':
    case 'peer':
      return [];
  }
}

const FORWARDING = 'setting ip_forward';

/** `ip` prints the default routes of both families as `default`, so only the gateway distinguishes them. */
function routeSubject(to: string, via = ''): string {
  return to === 'default' && via.includes(':') ? 'route ::/0' : `route ${to}`;
}

/** The name of the master is omitted, because `ip monitor` prints that of the host's device with the same index. */
function linkState(mtu: number, master: string | undefined, isUp: boolean): string {
  return `mtu ${mtu} ${master === undefined ? 'detached' : 'attached'} ${isUp ? 'up' : 'down'}`;
}

type MatchGroups = Readonly<Partial<Record<string, string>>>;

/** The relevant line formats of `ip -o monitor`, each with its parser. */
const LINES: ReadonlyArray<readonly [RegExp, (groups: MatchGroups) => KernelChange]> = [
  [
    /^\d+: (?<name>[^:@\s]+)(@\S+)?: <(?<flags>\S*)> mtu (?<mtu>\d+)( .*?master (?<master>\S+))?/,
    ({ name, flags = '', mtu, master }) => ({
      subject: `link ${name}`,
      state: linkState(Number(mtu), master, flags.split(',').includes('UP')),
    }),
  ],
  [/^\d+: \S+ +inet6? (?<address>\S+)/, ({ address }) => ({ subject: `address ${address}`, state: '' })],
  [/^inet all forwarding (?<value>\w+)/, ({ value }) => ({ subject: FORWARDING, state: value === 'on' ? '1' : '0' })],
  [
    /^(?<node>\S+) dev \S+ lladdr (?<mac>\S+) NOARP/,
    ({ node = '', mac }) => ({ subject: `forwarding ${mac}`, state: node }),
  ],
  [/^dev \S+ lladdr (?<mac>\S+) NOARP/, ({ mac }) => ({ subject: `bridging ${mac}`, state: '' })],
  [
    /^(?<address>\S+) dev \S+ lladdr (?<mac>\S+) PERMANENT/,
    ({ address, mac = '' }) => ({ subject: `neighbor ${address}`, state: mac }),
  ],
  // An entry fails just before it is deleted. The other states belong to entries that the kernel has learned, which a
  // bridge keeps for the same addresses as the plan does on the tunnel.
  [/^(?<address>\S+) dev \S+ (lladdr \S+ )?FAILED *$/, ({ address }) => ({ subject: `neighbor ${address}` })],
  [
    /^(?<to>default|[\da-f][\da-f:./]*)( via (?<via>\S+))? dev \S+(?!.* table )/,
    ({ to = '', via = '' }) => ({ subject: routeSubject(to, via), state: via }),
  ],
];

/** Parses a line of `ip monitor`. Returns `undefined` for objects that never appear in a plan. */
export function parseEvent(line: string): KernelEvent | undefined {
  const [, id = '', deleted, text = ''] = /^\[nsid (\w+)\](Deleted )?(.*)$/.exec(line) ?? [];
  for (const [pattern, parse] of LINES) {
    const groups = pattern.exec(text)?.groups;
    if (groups === undefined) continue;
    const { subject, state } = parse(groups);
    return {
      ...(id !== 'current' && { namespaceId: Number(id) }),
      subject,
      ...(deleted === undefined && state !== undefined && { state }),
    };
  }
  return undefined;
}
