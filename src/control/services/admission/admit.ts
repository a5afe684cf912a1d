import { assert } from '../../../base/index.ts';
import { describeOmission } from '../../../contract/index.ts';
import { advise, checkDataLabels, type ServiceSpec } from '../../../model/index.ts';
import { controlError } from '../../errors.ts';
import { type Finding, finding, type Warning, warning } from '../../runtime/write-context.ts';
import type { Origin } from './origin.ts';
import type { ProposedWrite, Violation } from './rule.ts';
import { REVISION_RULES, type RevisionRuleName, SERVICE_RULES } from './rules.ts';

declare const admitted: unique symbol;

/** A spec that has passed all rules. Only `admit` creates one, and the functions that write a service accept nothing else. */
export interface Admitted {
  readonly [admitted]: true;
  readonly spec: ServiceSpec;
  /** What the spec has kept although the write lacked it. */
  readonly warnings: readonly Warning[];
}

interface Review {
  readonly spec: ServiceSpec;
  readonly warnings: readonly Warning[];
  /** The refusals, and the omissions that the user has not accepted. */
  readonly obstacles: readonly Finding[];
}

/**
 * Applies the rules to a write that takes effect without a plan.
 *
 * @throws {RucheError} `write-refused` with the messages of all refusals.
 */
export function admit(write: ProposedWrite): Admitted {
  const { spec, warnings, obstacles } = review(write);
  if (obstacles.length > 0) throw controlError('write-refused', { reason: listRefusals(obstacles, 'the change') });
  return { spec, warnings } as Admitted; // The cast only adds the brand.
}

/** Applies the rules to a write, and returns their findings instead of throwing. A plan collects those of all its services. */
export function review(write: ProposedWrite, rules = SERVICE_RULES): Review {
  const warnings: Warning[] = [];
  const obstacles: Finding[] = [];
  let { spec } = write;
  for (const rule of rules) {
    const answer = rule.on[write.origin];
    if (typeof answer !== 'string') continue;
    for (const violation of rule.check({ ...write, spec })) {
      const accept = write.plan && answer !== 'refuse' ? violation.accept : undefined;
      if (accept !== undefined && write.plan?.accepted.includes(accept)) continue;
      if (answer === 'keep' && violation.keep !== undefined) {
        spec = violation.keep(spec);
        warnings.push(...describeKept(write, violation, accept));
      } else obstacles.push(describeObstacle(write, violation, accept));
    }
  }
  if (spec !== write.spec) checkDataLabels(spec);
  return { spec, warnings, obstacles };
}

/** The check of each rule about a whole revision. A new rule does not compile without one. */
export type RevisionChecks<Write> = Readonly<Record<RevisionRuleName, (write: Write) => readonly Finding[]>>;

/** Applies the rules about a whole revision, and returns their findings without the omissions that the user has accepted. */
export function reviewRevision<Write extends { readonly origin: Origin; readonly accepted: readonly string[] }>(
  write: Write,
  checks: RevisionChecks<Write>,
  rules = REVISION_RULES,
): Finding[] {
  const applied = rules.filter(({ on }) => on[write.origin] === 'apply');
  const findings = applied.flatMap(({ name }) => checks[name](write));
  return findings.filter(({ accept }) => accept === undefined || !write.accepted.includes(accept));
}

function describeKept({ spec, plan }: ProposedWrite, violation: Violation, accept: string | undefined): Warning[] {
  const { code, keptNote, optOut } = violation;
  if (keptNote === undefined) return [];
  const message = plan === undefined && optOut !== undefined ? `${keptNote}: ${optOut}` : keptNote;
  return [{ ...warning(code, spec.Name ?? '', message), ...(accept && { accept }) }];
}

function describeObstacle({ spec }: ProposedWrite, { code, problem }: Violation, accept: string | undefined): Finding {
  const { Name: name = '' } = spec;
  assert(problem !== undefined, 'a violation that is not kept has a problem', { code });
  const message = advise`${name}: ${problem}`;
  return accept === undefined
    ? finding('refusal', code, name, message)
    : { ...finding('omission', code, name, message), accept };
}

/** Puts all refusals and omissions into one text, so that one edit can end them. */
export function listRefusals(obstacles: readonly Finding[], subject: string): string {
  const messages = [...new Set(obstacles.map(withOption))];
  const heading = messages.length === 1 ? [] : [`${subject} is refused for ${messages.length} reasons:`];
  return [...heading, ...messages].join('\n  ');
}

export function withOption({ message, accept }: Finding): string {
  return accept === undefined ? message : describeOmission({ Message: message, Accept: accept });
}
