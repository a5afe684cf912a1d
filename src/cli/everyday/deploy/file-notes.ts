/** Chooses the notes about the Compose files that a plan shows. Most of them would be the same in every release. */
import { hash } from 'node:crypto';
import { formatList } from '../../../base/index.ts';
import { formatDiagnostic, type Note } from '../../../compose/index.ts';
import type { LocalNotes } from '../stack/format-plan.ts';

/** Further notes are repeated in every plan, so that a revision stays small. */
const MAX_RECORDED_NOTES = 200;
const DIGEST_LENGTH = 12;

/** The line number is left out, because an edit elsewhere in the file changes it. */
function digestOf({ key, message }: Note): string {
  return hash('sha256', `${key}\n${message}`).slice(0, DIGEST_LENGTH);
}

/** Returns what a revision records, so that the next plan can omit these notes. */
export function noteDigests(notes: readonly Note[]): string[] {
  const digests = new Set(notes.filter(({ level }) => level !== 'info').map(digestOf));
  return [...digests].sort().slice(0, MAX_RECORDED_NOTES);
}

/** @param known The `noteDigests` of the running revision. */
export function notesForPlan(all: readonly Note[], known: readonly string[], isVerbose: boolean): Required<LocalNotes> {
  const isShown = (note: Note) => isVerbose || (note.level !== 'info' && !known.includes(digestOf(note)));
  const warnings = all.filter(({ level }) => level === 'warning');
  const others = all.filter(({ level }) => level !== 'warning');
  return {
    notes: mergeEqual(others.filter(isShown)),
    warnings: mergeEqual(warnings.filter(isShown)),
    omittedWarnings: mergeEqual(warnings.filter((note) => !isShown(note))).length,
  };
}

function mergeEqual(notes: readonly Note[]): string[] {
  return [...Map.groupBy(notes, ({ message }) => message)].flatMap(([message, group]) => {
    if (group.length === 1) return group.map(formatDiagnostic);
    const places = new Set(group.map(({ file, key }) => key.replace(/^services\./, '') || file));
    return `${formatList([...places])}: ${message}`;
  });
}
