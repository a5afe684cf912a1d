import { LINK_PREFIX } from '../plan/names.ts';
import { NAME_SERVER } from '../plan/uplink.ts';
import { countOnPurpose, type Wording } from './drop-rules.ts';

/** By chain, as `iptables -S` prints them. */
const OURS = Object.entries({
  FORWARD: ['-i', '-o'].map((way) => `${way} ${LINK_PREFIX}+ -j ACCEPT`),
  INPUT: [`-d ${NAME_SERVER}/32 -i ${LINK_PREFIX}+ -j ACCEPT`],
});

const COMMENT = String.raw`(?:-m comment --comment (?:"(?:\\.|[^"\\])*"|\S+) )?`;
const REFUSAL = String.raw`-j (?:DROP|REJECT(?: --reject-with \S+)?)$`;
const wording: Wording = {
  refusal: new RegExp(`^${COMMENT}${REFUSAL}`),
  lead: new RegExp(`^${COMMENT}-[jg] (\\S+)$`),
  noPass: new RegExp(`(?:^| )(?:${REFUSAL}|-j N?F?LOG\\b)`),
};

/**
 * The lines for `iptables-restore` that let packets of our networks through, where `iptables -S` does not show that in its place: behind all that
 * the chain says on purpose, ahead of what it does with the rest.
 */
export function legacyPassing(listing: string): readonly string[] {
  return OURS.flatMap(([chain, ours]) => {
    const rules = rulesOf(listing, chain);
    // Nobody keeps anything from this machine.
    if (chain === 'INPUT' && rules.length === 0 && !listing.includes('-P INPUT DROP')) return [];
    const others = rules.filter((rule) => !ours.includes(rule));
    const last = others.at(-1) ?? '';
    const led = rulesOf(listing, wording.lead.exec(last)?.[1]);
    const place = countOnPurpose(others, led, wording);
    if (rules.join('\n') === others.toSpliced(place, 0, ...ours).join('\n')) return [];
    return [...removing(listing, chain, ours), ...ours.map((rule, at) => `-I ${chain} ${place + at + 1} ${rule}`)];
  });
}

/** Whether `iptables -S` shows anything that judges what the machine itself takes or sends. */
export function legacyGuardsMachine(listing: string): boolean {
  return /^-(?:A (?:INPUT|OUTPUT)|P (?:INPUT|OUTPUT) DROP)(?: |$)/m.test(listing);
}

/** The lines that take these away. */
export function legacyNotPassing(listing: string): readonly string[] {
  return OURS.flatMap(([chain, ours]) => removing(listing, chain, ours));
}

function removing(listing: string, chain: string, ours: readonly string[]): readonly string[] {
  return rulesOf(listing, chain)
    .filter((rule) => ours.includes(rule))
    .map((rule) => `-D ${chain} ${rule}`);
}

function rulesOf(listing: string, chain: string | undefined): readonly string[] {
  const start = `-A ${chain} `;
  // A rule without conditions and target ends with the chain's name.
  const lines = listing.split('\n').map((line) => `${line} `);
  return lines.filter((line) => line.startsWith(start)).map((line) => line.slice(start.length).trimEnd());
}
