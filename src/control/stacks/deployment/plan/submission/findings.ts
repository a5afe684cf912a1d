/** Enforces the refusals of a plan, and remembers its notes, so that the next plan need not repeat them. */
import { fnv1a64 } from '../../../../../base/index.ts';
import type { StoredStack } from '../../../../../model/index.ts';
import { controlError } from '../../../../errors.ts';
import { type Finding, findingsAbout } from '../../../../runtime/write-context.ts';
import { listRefusals, withOption } from '../../../../services/admission/index.ts';
import { latestRecord } from '../../revisions/lookup.ts';

/** Further notes are repeated in every plan, because a deployment rewrites its stack at every step. */
const MAX_RECORDED_NOTES = 50;

/** These notes report an incident, and not a property of the stack. They are news even if the previous plan had them too. */
const INCIDENT_CODES: ReadonlySet<Finding['code']> = new Set([
  'already-failing',
  'deployment-ended',
  'file-conflict',
  'image',
  'ingress-disabled',
  'update-waits',
]);

/**
 * Throws all refusals in one error, so that one edit of the file can end them. It also has the omissions, and what a
 * rollback keeps, because that may be the cause of a refusal.
 *
 * @throws {RucheError} `stack-conflict`
 */
export function enforceRefusals(findings: readonly Finding[]): void {
  if (findings.some(({ severity }) => severity === 'refusal')) throw refusalOf(findings);
}

/**
 * Throws unless the user has accepted all that a plan gives up. A dry run lists those omissions instead, so that a person can answer.
 *
 * @throws {RucheError} `stack-conflict`
 */
export function enforceOmissions(findings: readonly Finding[]): void {
  if (findings.some(({ severity }) => severity === 'omission')) throw refusalOf(findings);
}

function refusalOf(findings: readonly Finding[]) {
  const obstacles = findings.filter(({ severity }) => severity === 'refusal' || severity === 'omission');
  const kept = findings.filter(({ severity, accept }) => severity === 'note' && accept !== undefined);
  const lines = [listRefusals(obstacles, 'the plan'), ...kept.map(withOption)];
  return controlError('stack-conflict', { reason: lines.join('\n  ') });
}

function isLastingNote({ severity, code, accept }: Finding): boolean {
  return severity === 'note' && accept === undefined && !INCIDENT_CODES.has(code);
}

/** Returns the checks of a release as notes. A plan lists them with their services, but they are remembered like other notes. */
export function notesOfChecks(checks: ReadonlyMap<string, string> = new Map()): Finding[] {
  return [...checks].flatMap(([name, check]) => findingsAbout('note', name, { check: [`${name}: ${check}`] }));
}

/** Returns the value of `Deployment.Notes`. */
export function noteDigests(findings: readonly Finding[]): string[] {
  const digests = new Set(findings.filter(isLastingNote).map(({ message }) => fnv1a64(message)));
  return [...digests].slice(0, MAX_RECORDED_NOTES);
}

/** Returns the notes that the previous plan had too. After a failure there are none, because a note may explain it. */
export function repeatedNotes(stack: StoredStack | undefined, findings: readonly Finding[]): Finding[] {
  if (stack === undefined || latestRecord(stack).State !== 'succeeded') return [];
  const known = new Set(stack.Deployment.Notes);
  return findings.filter((each) => isLastingNote(each) && known.has(fnv1a64(each.message)));
}
