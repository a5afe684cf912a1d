import { assert } from '../../../base/index.ts';
import { checkDataLabels, type ServiceSpec } from '../../../model/index.ts';
import { controlError } from '../../errors.ts';
import { type Finding, finding, type Warning, warning } from '../../runtime/write-context.ts';
import type { ProposedWrite } from './rule.ts';
import { RULES } from './rules.ts';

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
  readonly refusals: readonly Finding[];
}

/**
 * Applies the rules to a write that takes effect without a plan.
 *
 * @throws {RucheError} `write-refused` with the messages of all refusals.
 */
export function admit(write: ProposedWrite): Admitted {
  const { spec, warnings, refusals } = review(write);
  if (refusals.length > 0) throw controlError('write-refused', { reason: listRefusals(refusals, 'the change') });
  return { spec, warnings } as Admitted; // The cast only adds the brand.
}

/** Applies the rules to a write, and returns their findings instead of throwing. A plan collects those of all its services. */
export function review(write: ProposedWrite): Review {
  const name = write.spec.Name ?? '';
  const warnings: Warning[] = [];
  const refusals: Finding[] = [];
  let { spec } = write;
  for (const rule of RULES) {
    const answer = rule.on[write.origin];
    if (typeof answer !== 'string') continue;
    for (const { code, problem, keep, keptNote } of rule.check({ ...write, spec })) {
      if (answer === 'keep' && keep !== undefined) {
        spec = keep(spec);
        if (keptNote !== undefined) warnings.push(warning(code, name, keptNote));
        continue;
      }
      assert(problem !== undefined, 'a violation that is not kept has a problem', { rule: rule.name });
      refusals.push(finding('refusal', code, name, `${name}: ${problem}`));
    }
  }
  if (spec !== write.spec) checkDataLabels(spec);
  return { spec, warnings, refusals };
}

/** Puts all refusals into one text, so that one edit can end them. */
export function listRefusals(refusals: readonly Finding[], subject: string): string {
  const messages = [...new Set(refusals.map(({ message }) => message))];
  const heading = messages.length === 1 ? [] : [`${subject} is refused for ${messages.length} reasons:`];
  return [...heading, ...messages].join('\n  ');
}
