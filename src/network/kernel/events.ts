import type { Item } from '../plan/items.ts';

/** What the kernel tells of a change of something. */
export interface Told {
  /** Without the device: `ip monitor` names those of other namespaces as if they were its own. */
  readonly subject: string;
  /** How it is now; absent when it is gone. */
  readonly now?: string;
}

export interface KernelEvent extends Told {
  /** By the machine's numbers; none for its own namespace. */
  readonly namespaceId?: number;
}

/** What events say that leave an item as it is planned; none for what the kernel tells nobody of. */
export function toldOf(item: Item): readonly Told[] {
  switch (item.kind) {
    case 'link':
      return [{ subject: `link ${item.name}`, now: linkState(item.mtu, item.master, true) }];
    case 'address':
      return [{ subject: `address ${item.address}`, now: '' }];
    case 'route':
      return [{ subject: `route ${item.to}`, now: item.via ?? '' }];
    case 'neighbour':
      return [{ subject: `neighbour ${item.address}`, now: item.mac }];
    case 'forwarding':
      return [
        { subject: `forwarding ${item.mac}`, now: item.node },
        { subject: `bridging ${item.mac}`, now: '' },
      ];
    case 'setting':
      return item.name === 'ipv4/ip_forward' ? [{ subject: FORWARDING, now: item.value }] : [];
    case 'rules':
    case 'peer':
      return [];
  }
}

const FORWARDING = 'setting ip_forward';

function linkState(mtu: number, master: string | undefined, isUp: boolean): string {
  return `mtu ${mtu} master ${master ?? 'none'} ${isUp ? 'up' : 'down'}`;
}

type Found = Readonly<Partial<Record<string, string>>>;

/** The lines that `ip -o monitor` writes of what may be planned, and what they tell. */
const LINES: ReadonlyArray<readonly [RegExp, (found: Found) => Told]> = [
  [
    /^\d+: (?<name>[^:@\s]+)(@\S+)?: <(?<flags>\S*)> mtu (?<mtu>\d+)( .*?master (?<master>\S+))?/,
    ({ name, flags = '', mtu, master }) => ({
      subject: `link ${name}`,
      now: linkState(Number(mtu), master, flags.split(',').includes('UP')),
    }),
  ],
  [/^\d+: \S+ +inet6? (?<address>\S+)/, ({ address }) => ({ subject: `address ${address}`, now: '' })],
  [/^inet all forwarding (?<value>\w+)/, ({ value }) => ({ subject: FORWARDING, now: value === 'on' ? '1' : '0' })],
  [
    /^(?<node>\S+) dev \S+ lladdr (?<mac>\S+) NOARP/,
    ({ node = '', mac }) => ({ subject: `forwarding ${mac}`, now: node }),
  ],
  [/^dev \S+ lladdr (?<mac>\S+) NOARP/, ({ mac }) => ({ subject: `bridging ${mac}`, now: '' })],
  [
    /^(?<address>\S+) dev \S+ lladdr (?<mac>\S+) PERMANENT/,
    ({ address, mac = '' }) => ({ subject: `neighbour ${address}`, now: mac }),
  ],
  // Any other state is that of an entry which the kernel learnt.
  [/^(?<address>\S+) dev \S+ (lladdr \S+ )?[A-Z]+ *$/, ({ address }) => ({ subject: `neighbour ${address}` })],
  [
    /^(?<to>default|[\da-f][\da-f:./]*)( via (?<via>\S+))? dev \S+(?!.* table )/,
    ({ to, via = '' }) => ({ subject: `route ${to}`, now: via }),
  ],
];

/** Nothing for what no plan has. */
export function eventOf(line: string): KernelEvent | undefined {
  const [, id = '', gone, text = ''] = /^\[nsid (\w+)\](Deleted )?(.*)$/.exec(line) ?? [];
  for (const [pattern, tell] of LINES) {
    const found = pattern.exec(text)?.groups;
    if (found === undefined) continue;
    const { subject, now } = tell(found);
    return {
      ...(id !== 'current' && { namespaceId: Number(id) }),
      subject,
      ...(gone === undefined && now !== undefined && { now }),
    };
  }
  return undefined;
}
