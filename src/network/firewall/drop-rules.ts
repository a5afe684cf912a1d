/** Patterns for how a firewall tool prints the rules that accept nothing. */
export interface RuleSyntax {
  /** Matches a rule that drops or rejects unconditionally. */
  readonly dropsAll: RegExp;
  /** Matches an unconditional jump. The first group is the target chain. */
  readonly jump: RegExp;
  /** Matches a rule that only drops, rejects or logs, with or without conditions. */
  readonly neverAccepts: RegExp;
}

/** ufw's final chains, which log all remaining packets as blocked and apply the default policy. */
const UFW_ENDING = /^ufw-after-logging-\w+ ufw-reject-\w+ ufw-track-\w+$/;
const UFW_ENDING_RULES = 3;

/**
 * Counts a chain's explicit rules. The rules after them are catch-all rules.
 *
 * @param targetRules The rules of the chain that the last rule jumps to.
 */
export function countExplicitRules(
  rules: readonly string[],
  targetRules: readonly string[],
  syntax: RuleSyntax,
): number {
  const before = isCatchAllDrop(rules.at(-1) ?? '', targetRules, syntax) ? rules.slice(0, -1) : rules;
  const ending = before.slice(-UFW_ENDING_RULES).map((rule) => syntax.jump.exec(rule)?.[1]);
  return before.length - (UFW_ENDING.test(ending.join(' ')) ? UFW_ENDING_RULES : 0);
}

/**
 * Whether a rule drops all remaining packets and so acts as the chain's policy. It may do so by jumping to another
 * chain, as in OpenWrt and Shorewall. A target chain that also accepts some packets counts as an explicit rule.
 */
function isCatchAllDrop(
  rule: string,
  targetRules: readonly string[],
  { dropsAll, jump, neverAccepts }: RuleSyntax,
): boolean {
  if (dropsAll.test(rule)) return true;
  const last = targetRules.at(-1);
  return (
    jump.test(rule) &&
    last !== undefined &&
    dropsAll.test(last) &&
    targetRules.every((targetRule) => neverAccepts.test(targetRule))
  );
}
