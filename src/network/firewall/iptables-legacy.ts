import { LINK_PREFIX } from '../plan/names.ts';
import { NAME_SERVER } from '../plan/uplink.ts';
import { countExplicitRules, type RuleSyntax } from './drop-rules.ts';

/** Ruche's rules by chain, as `iptables -S` prints them. */
const MANAGED_RULES = Object.entries({
  FORWARD: ['-i', '-o'].map((flag) => `${flag} ${LINK_PREFIX}+ -j ACCEPT`),
  INPUT: [`-d ${NAME_SERVER}/32 -i ${LINK_PREFIX}+ -j ACCEPT`],
});

const COMMENT = String.raw`(?:-m comment --comment (?:"(?:\\.|[^"\\])*"|\S+) )?`;
const DROP = String.raw`-j (?:DROP|REJECT(?: --reject-with \S+)?)$`;
const syntax: RuleSyntax = {
  dropsAll: new RegExp(`^${COMMENT}${DROP}`),
  jump: new RegExp(`^${COMMENT}-[jg] (\\S+)$`),
  neverAccepts: new RegExp(`(?:^| )(?:${DROP}|-j N?F?LOG\\b)`),
};

/**
 * Returns the `iptables-restore` commands that accept traffic of Ruche's networks, or none if the rules are already in
 * position. The rules go after a chain's explicit rules and before its catch-all rules.
 */
export function legacyAcceptCommands(listing: string): readonly string[] {
  return MANAGED_RULES.flatMap(([chain, managed]) => {
    const rules = parseRules(listing, chain);
    // The INPUT chain accepts everything, so no rule is needed.
    if (chain === 'INPUT' && rules.length === 0 && !listing.includes('-P INPUT DROP')) return [];
    const foreign = rules.filter((rule) => !managed.includes(rule));
    const last = foreign.at(-1) ?? '';
    const targetRules = parseRules(listing, syntax.jump.exec(last)?.[1]);
    const position = countExplicitRules(foreign, targetRules, syntax);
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
export function legacyRemoveAcceptCommands(listing: string): readonly string[] {
  return MANAGED_RULES.flatMap(([chain, managed]) => deleteCommands(listing, chain, managed));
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
