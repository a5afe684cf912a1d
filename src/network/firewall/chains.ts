import { TO_PUBLISHED_PORT } from '../plan/host-rules.ts';
import { LINK_PREFIX } from '../plan/names.ts';
import { DOCTOR_TABLE, tableOf } from '../plan/rules.ts';
import { NAME_SERVER } from '../plan/uplink.ts';
import { countOnPurpose, type Wording } from './drop-rules.ts';

/** The chain of people who run the machine, and its table: made once, and never changed by us. */
export const USER_CHAIN = 'ruche-user';
const USER_TABLE = `inet ${USER_CHAIN}`;

/** Tells our rules in the chains of others. */
const MARK = 'comment "ruche"';

/** Over IPv4 connections to published ports are passed on; over IPv6 the machine takes them, after our rules have marked them. */
const askers = [
  {
    name: 'asked',
    hook: 'forward priority filter - 2',
    which: `ct state new ct status dnat oifname "${LINK_PREFIX}*"`,
  },
  { name: 'asked6', hook: 'input priority 101', which: `meta mark & ${TO_PUBLISHED_PORT} != 0 meta nfproto ipv6` },
];

/** The chain is asked for each connection before a published port lets it in; whatever it drops stays out. What is in it stays. */
export const userChain = [
  `add table ${USER_TABLE}`,
  `add chain ${USER_TABLE} ${USER_CHAIN}`,
  ...askers.flatMap(({ name, hook, which }) => [
    `add chain ${USER_TABLE} ${name} { type filter hook ${hook}; }`,
    `flush chain ${USER_TABLE} ${name}`,
    `add rule ${USER_TABLE} ${name} ${which} jump ${USER_CHAIN}`,
  ]),
];

/** Whether nft lists the user's chain without a rule: then nobody misses it. */
export function isUserChainEmpty(listing: string): boolean {
  // Behind the brace stands the chain's handle.
  return /chain ruche-user \{[^\n]*\s*\}/.test(listing);
}

export const withoutUserChain = [`delete table ${USER_TABLE}`];
export const unaskedUserChain = askers.flatMap(({ name }) =>
  ['add', 'flush', 'delete'].map((verb) => `${verb} chain ${USER_TABLE} ${name}`),
);

/** As `nft -j list chains` has it. */
interface Listed {
  readonly chain?: {
    readonly family: string;
    readonly table: string;
    readonly name: string;
    readonly hook?: string;
    readonly type?: string;
  };
}

/** Chains of others through which every packet goes that the machine takes or passes on: each of them can drop what all others let through. */
export function chainsOfOthers(json: string): readonly string[] {
  return filtersAt(['forward', 'input'], json);
}

/** Whether there is a chain of others that judges what the machine itself takes or sends. */
export function guardsMachine(json: string): boolean {
  return filtersAt(['input', 'output'], json).length > 0;
}

function filtersAt(hooks: readonly string[], json: string): readonly string[] {
  // What nft says of itself.
  const { nftables } = JSON.parse(json) as { readonly nftables: readonly Listed[] };
  const ours = [tableOf('inet'), USER_TABLE, DOCTOR_TABLE];
  return nftables.flatMap(({ chain }) => {
    if (chain?.type !== 'filter' || !hooks.includes(chain.hook ?? '') || !['ip', 'inet'].includes(chain.family))
      return [];
    const table = `${chain.family} ${chain.table}`;
    return ours.includes(table) ? [] : [`${table} ${chain.name}`];
  });
}

/** Decides by the zones of links, and refuses in each what none of its rules knows: behind that nothing is asked any more. */
const ZONED = 'inet firewalld ';

const COUNTER = String.raw`counter(?: packets \d+ bytes \d+| name \S+)`;
const LOG = String.raw`log(?: prefix "[^"]*"| (?:group|snaplen|queue-threshold|level) \w+| flags (?:tcp |ip )?[\w,]+)*`;
// Where nft was built without the extensions of iptables it shows their names alone.
const ASIDE = `(?:${COUNTER}|${LOG}|xt match "comment"|xt target "N?F?LOG")`;
const COMMENT = '(?: comment ".*")?$';
const REFUSAL = `(?:drop|reject(?: with [\\w -]+)?|xt target "REJECT")${COMMENT}`;
const wording: Wording = {
  refusal: new RegExp(`^(?:${ASIDE} )*${REFUSAL}`),
  lead: new RegExp(`^(?:${ASIDE} )*(?:jump|goto) (\\S+)${COMMENT}`),
  noPass: new RegExp(`(?:^| )(?:${REFUSAL}|${ASIDE}${COMMENT})`),
};

/** The chain to which the last rule of others leaves everything, if it does: `passing` wants to see that one as well. */
export function ledTo(chain: string, listing: string): string | undefined {
  const last = rulesOf(listing).findLast((rule) => !isOurs(rule));
  const name = wording.lead.exec(last?.text ?? '')?.[1];
  return name && chain.replace(/\S+$/, name);
}

/**
 * The lines that let packets of our networks through a chain, where its listing does not show them in their place: behind all that the chain says on
 * purpose, ahead of what it does with the rest.
 */
export function passing(chain: string, listing: string, ledListing = ''): readonly string[] {
  const ways = /^\s+type filter hook input /m.test(listing) ? TO_NAMES : THROUGH;
  const rules = rulesOf(listing);
  const [others, ours] = [rules.filter((rule) => !isOurs(rule)), rules.filter(isOurs)];
  const [said, led] = [others.map(({ text }) => text), rulesOf(ledListing).map(({ text }) => text)];
  const next = others[chain.startsWith(ZONED) ? 0 : countOnPurpose(said, led, wording)];
  const end = next === undefined ? rules.length : rules.indexOf(next);
  const inPlace = rules.slice(0, end).slice(-ways.length).filter(isOurs);
  if (ours.length === ways.length && inPlace.length === ways.length) return [];
  const place = next === undefined ? `add rule ${chain}` : `insert rule ${chain} handle ${next.handle}`;
  return [...notPassing(chain, listing), ...ways.map((way) => `${place} ${way} counter accept ${MARK}`)];
}

/** The lines that take these away. */
export function notPassing(chain: string, listing: string): readonly string[] {
  return rulesOf(listing)
    .filter(isOurs)
    .map(({ handle }) => `delete rule ${chain} handle ${handle}`);
}

const THROUGH = ['iifname', 'oifname'].map((way) => `${way} "${LINK_PREFIX}*"`);
/** Of the machine itself tasks need its name server alone; our own rules let nothing but questions go there. */
const TO_NAMES = [`iifname "${LINK_PREFIX}*" ip daddr ${NAME_SERVER}`];

interface ListedRule {
  readonly text: string;
  readonly handle: string;
}

/** Without the chain's own line, which ends with a handle as well. */
function rulesOf(listing: string): readonly ListedRule[] {
  return [...listing.matchAll(/^\s+(.*[^{\s]) # handle (\d+)$/gm)].map(([, text = '', handle = '']) => ({
    text,
    handle,
  }));
}

function isOurs({ text }: ListedRule): boolean {
  return text.includes(MARK);
}
