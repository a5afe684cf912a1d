import { LINK_PREFIX } from '../plan/names.ts';
import { NAME_SERVER } from '../plan/uplink.ts';
import { countExplicitRules, type RuleSyntax } from './drop-rules.ts';

export type LegacyProgram = 'iptables' | 'ip6tables';

const FORWARD = ['-i', '-o'].map((flag) => `${flag} ${LINK_PREFIX}+ -j ACCEPT`);

/** Ruche's rules by program and chain, as `iptables -S` prints them. They mirror the rules for nftables chains. */
const MANAGED_RULES = {
  iptables: Object.entries({
    FORWARD,
    INPUT: [`-d ${NAME_SERVER}/32 -i ${LINK_PREFIX}+ -j ACCEPT`],
    OUTPUT: [`-s ${NAME_SERVER}/32 -o ${LINK_PREFIX}+ -j ACCEPT`],
  }),
  ip6tables: Object.entries({ FORWARD }),
};

const COMMENT = String.raw`(?:-m comment --comment (?:"(?:\\.|[^"\\])*"|\S+) )?`;
const DROP = String.raw`-j (?:DROP|REJECT(?: --reject-with \S+)?)$`;
const syntax: RuleSyntax = {
  dropsAll: new RegExp(`^${COMMENT}${DROP}`),
  jump: new RegExp(`^${COMMENT}-[jg] (\\S+)$`),
  neverAccepts: new RegExp(`(?:^| )(?:${DROP}|-j N?F?LOG\\b)`),
};

/**
 * Returns the `iptables-restore` commands that accept traffic of Ruche's networks, or none if the rules are already in
 * position. The rules go after a chain's explicit rules and before its catch-all rules, but first in OUTPUT.
 */
export function legacyAcceptCommands(listing: string, program: LegacyProgram = 'iptables'): readonly string[] {
  return MANAGED_RULES[program].flatMap(([chain, managed]) => {
    const rules = parseRules(listing, chain);
    const acceptsAll = rules.length === 0 && !listing.includes(`-P ${chain} DROP`);
    if (chain !== 'FORWARD' && acceptsAll) return [];
    const foreign = rules.filter((rule) => !managed.includes(rule));
    const last = foreign.at(-1) ?? '';
    const targetRules = parseRules(listing, syntax.jump.exec(last)?.[1]);
    const position = chain === 'OUTPUT' ? 0 : countExplicitRules(foreign, targetRules, syntax);
    if (rules.join('\n') === foreign.toSpliced(position, 0, ...managed).join('\n')) return [];
    return [
      ...deleteCommands(listing, chain, managed),
      ...managed.map((rule, index) => `-I ${chain} ${position + index + 1} ${rule}`),
    ];
  });
}

/** Whether the output of `iptables -S` filters the host's own input or output. */
export function legacyFiltersHostTraffic(listing: string): boolean {
  return /^-(?:A (?:INPUT|OUTPUT)|P (?:INPUT|OUTPUT) DROP)(?: |$)/m.test(listing);
}

/** Returns the `iptables-restore` commands that remove Ruche's rules. */
export function legacyRemoveAcceptCommands(listing: string, program: LegacyProgram = 'iptables'): readonly string[] {
  return MANAGED_RULES[program].flatMap(([chain, managed]) => deleteCommands(listing, chain, managed));
}

function deleteCommands(listing: string, chain: string, managed: readonly string[]): readonly string[] {
  return parseRules(listing, chain)
    .filter((rule) => managed.includes(rule))
    .map((rule) => `-D ${chain} ${rule}`);
}

function parseRules(listing: string, chain: string | undefined): readonly string[] {
  const start = `-A ${chain} `;
  // A rule without conditions and target ends with the chain's name.
  const lines = listing.split('\n').map((line) => `${line} `);
  return lines.filter((line) => line.startsWith(start)).map((line) => line.slice(start.length).trimEnd());
}
