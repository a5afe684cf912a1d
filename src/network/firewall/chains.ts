import { PUBLISHED_PORT_MARK } from '../plan/host-rules.ts';
import { LINK_PREFIX } from '../plan/names.ts';
import { DOCTOR_TABLE, tableName } from '../plan/rules.ts';
import { NAME_SERVER } from '../plan/uplink.ts';
import { countExplicitRules, type RuleSyntax } from './drop-rules.ts';

/**
 * The name of the chain, and of its table, for the administrator's own rules. Ruche creates the chain and never changes
 * its rules.
 */
export const USER_CHAIN = 'ruche-user';
const USER_TABLE = `inet ${USER_CHAIN}`;

/** Identifies Ruche's rules in other firewalls' chains. */
const MARK = 'comment "ruche"';

/**
 * The base chains that jump to the user chain. IPv4 connections to published ports are forwarded. IPv6 connections are
 * marked by Ruche's rules and accepted by the host itself.
 */
const entryChains = [
  {
    name: 'published_ipv4',
    hook: 'forward priority filter - 2',
    match: `ct state new ct status dnat oifname "${LINK_PREFIX}*"`,
  },
  {
    name: 'published_ipv6',
    hook: 'input priority 101',
    match: `meta mark & ${PUBLISHED_PORT_MARK} != 0 meta nfproto ipv6`,
  },
];

/**
 * The nft commands that send every new connection to a published port through the user chain, which may drop it.
 * Existing rules in the user chain are preserved.
 */
export const createUserChain = [
  `add table ${USER_TABLE}`,
  `add chain ${USER_TABLE} ${USER_CHAIN}`,
  ...entryChains.flatMap(({ name, hook, match }) => [
    `add chain ${USER_TABLE} ${name} { type filter hook ${hook}; }`,
    `flush chain ${USER_TABLE} ${name}`,
    `add rule ${USER_TABLE} ${name} ${match} jump ${USER_CHAIN}`,
  ]),
];

/** Whether the listed user chain has no rules, in which case it can be deleted. */
export function isUserChainEmpty(listing: string): boolean {
  // The chain's handle follows the opening brace.
  return /chain ruche-user \{[^\n]*\s*\}/.test(listing);
}

export const deleteUserChain = [`delete table ${USER_TABLE}`];
export const detachUserChain = entryChains.flatMap(({ name }) =>
  ['add', 'flush', 'delete'].map((verb) => `${verb} chain ${USER_TABLE} ${name}`),
);

/** An entry in the output of `nft -j list chains`. */
interface ListedChain {
  readonly chain?: {
    readonly family: string;
    readonly table: string;
    readonly name: string;
    readonly hook?: string;
    readonly type?: string;
  };
}

/**
 * Returns the filter chains of other firewalls that container traffic passes. Each can drop a packet that all the others
 * accept. The host itself exchanges only IPv4 packets with tasks.
 */
export function foreignChains(json: string): readonly string[] {
  return [
    ...foreignFilterChains(['ip', 'inet'], ['forward', 'input', 'output'], json),
    ...foreignFilterChains(['ip6'], ['forward'], json),
  ];
}

/** Whether another firewall has a chain that filters the host's own input or output. */
export function filtersHostTraffic(json: string): boolean {
  return foreignFilterChains(['ip', 'inet'], ['input', 'output'], json).length > 0;
}

function foreignFilterChains(families: readonly string[], hooks: readonly string[], json: string): readonly string[] {
  // The output of nft is trusted.
  const { nftables } = JSON.parse(json) as { readonly nftables: readonly ListedChain[] };
  const managed = [tableName('inet'), USER_TABLE];
  return nftables.flatMap(({ chain }) => {
    if (chain?.type !== 'filter' || !hooks.includes(chain.hook ?? '') || !families.includes(chain.family)) return [];
    const table = `${chain.family} ${chain.table}`;
    return managed.includes(table) || table.startsWith(DOCTOR_TABLE) ? [] : [`${table} ${chain.name}`];
  });
}

/** firewalld dispatches by zone, and each zone rejects unmatched packets, so later rules are never reached. */
const FIREWALLD_PREFIX = 'inet firewalld ';

const COUNTER = String.raw`counter(?: packets \d+ bytes \d+| name \S+)`;
const LOG = String.raw`log(?: prefix "[^"]*"| (?:group|snaplen|queue-threshold|level) \w+| flags (?:tcp |ip )?[\w,]+)*`;
// An nft that was built without xtables support prints only the names of iptables extensions.
const NON_TERMINAL = `(?:${COUNTER}|${LOG}|xt match "comment"|xt target "N?F?LOG")`;
const COMMENT = '(?: comment ".*")?$';
const DROP = `(?:drop|reject(?: with [\\w -]+)?|xt target "REJECT")${COMMENT}`;
const syntax: RuleSyntax = {
  dropsAll: new RegExp(`^(?:${NON_TERMINAL} )*${DROP}`),
  jump: new RegExp(`^(?:${NON_TERMINAL} )*(?:jump|goto) (\\S+)${COMMENT}`),
  neverAccepts: new RegExp(`(?:^| )(?:${DROP}|${NON_TERMINAL}${COMMENT})`),
};

/** Returns the chain, if any, that the last foreign rule always jumps to. `acceptCommands` needs its listing too. */
export function lastJumpTarget(chain: string, listing: string): string | undefined {
  const last = parseRules(listing).findLast((rule) => !isManaged(rule));
  const name = syntax.jump.exec(last?.text ?? '')?.[1];
  return name && chain.replace(/\S+$/, name);
}

/**
 * Returns the nft commands that make a chain accept traffic of Ruche's networks, or none if the rules are already in
 * position. The rules go after the chain's explicit rules and before its catch-all rules. In an output chain they go
 * first, because a rule such as `ufw deny out to 10.0.0.0/8` is not meant for the node's responses to its own tasks.
 */
export function acceptCommands(chain: string, listing: string, targetListing = ''): readonly string[] {
  const hook = /^\s+type filter hook (input|output) /m.exec(listing)?.[1] ?? 'forward';
  const matches = MATCHES_BY_HOOK[hook] ?? [];
  const rules = parseRules(listing);
  const [foreign, managed] = [rules.filter((rule) => !isManaged(rule)), rules.filter(isManaged)];
  const [foreignTexts, targetTexts] = [
    foreign.map(({ text }) => text),
    parseRules(targetListing).map(({ text }) => text),
  ];
  const goesFirst = hook === 'output' || chain.startsWith(FIREWALLD_PREFIX);
  const next = foreign[goesFirst ? 0 : countExplicitRules(foreignTexts, targetTexts, syntax)];
  const end = next === undefined ? rules.length : rules.indexOf(next);
  const inPosition = rules.slice(0, end).slice(-matches.length).filter(isManaged);
  if (managed.length === matches.length && inPosition.length === matches.length) return [];
  const command = next === undefined ? `add rule ${chain}` : `insert rule ${chain} handle ${next.handle}`;
  return [
    ...removeAcceptCommands(chain, listing),
    ...matches.map((match) => `${command} ${match} counter accept ${MARK}`),
  ];
}

/** Returns the nft commands that remove Ruche's rules from a chain. */
export function removeAcceptCommands(chain: string, listing: string): readonly string[] {
  return parseRules(listing)
    .filter(isManaged)
    .map(({ handle }) => `delete rule ${chain} handle ${handle}`);
}

const MATCHES_BY_HOOK: Readonly<Record<string, readonly string[]>> = {
  forward: ['iifname', 'oifname'].map((match) => `${match} "${LINK_PREFIX}*"`),
  // Tasks need only the host's DNS server. Ruche's own rules allow only DNS traffic to that address.
  input: [`iifname "${LINK_PREFIX}*" ip daddr ${NAME_SERVER}`],
  // This address sends the peer probes and the DNS responses. The responses are untracked, so they are not `established`.
  output: [`oifname "${LINK_PREFIX}*" ip saddr ${NAME_SERVER}`],
};

interface ListedRule {
  readonly text: string;
  readonly handle: string;
}

/** Parses a chain's rules. Skips the chain's own line, which also ends with a handle. */
function parseRules(listing: string): readonly ListedRule[] {
  return [...listing.matchAll(/^\s+(.*[^{\s]) # handle (\d+)$/gm)].map(([, text = '', handle = '']) => ({
    text,
    handle,
  }));
}

function isManaged({ text }: ListedRule): boolean {
  return text.includes(MARK);
}
