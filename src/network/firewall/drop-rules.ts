/** How a tool prints the rules that let nothing pass. */
export interface Wording {
  /** Refuses whatever comes to it. */
  readonly refusal: RegExp;
  /** Leaves whatever comes to it to another chain, the name of which is the first group. */
  readonly lead: RegExp;
  /** Refuses, or only logs, what its conditions say. */
  readonly noPass: RegExp;
}

/** The last chains of ufw: they log all that came so far as blocked, and do with it what its default says. */
const UFW_ENDING = /^ufw-after-logging-\w+ ufw-reject-\w+ ufw-track-\w+$/;
const UFW_ENDING_RULES = 3;

/** How many of a chain's rules say something on purpose; those behind them deal with the rest. `led`: the rules to which the last one leads. */
export function countOnPurpose(rules: readonly string[], led: readonly string[], wording: Wording): number {
  const before = refusesAll(rules.at(-1) ?? '', led, wording) ? rules.slice(0, -1) : rules;
  const ending = before.slice(-UFW_ENDING_RULES).map((rule) => wording.lead.exec(rule)?.[1]);
  return before.length - (UFW_ENDING.test(ending.join(' ')) ? UFW_ENDING_RULES : 0);
}

/**
 * Whether a rule refuses all that came so far: a policy, written as a rule. It may do so in a chain of its own (`led`), as those of OpenWrt and
 * Shorewall do; one that also lets something pass says what it drops on purpose, and does not count.
 */
function refusesAll(rule: string, led: readonly string[], { refusal, lead, noPass }: Wording): boolean {
  if (refusal.test(rule)) return true;
  const last = led.at(-1);
  return lead.test(rule) && last !== undefined && refusal.test(last) && led.every((one) => noPass.test(one));
}
