import { expect, test } from 'vitest';
import { stackOf } from '../../../../test/support/compose-model.ts';
import { noteDigests, notesForPlan } from './file-notes.ts';

function notesOf(...keys: string[]) {
  const services = keys.map(
    (key) =>
      `  ${key}: {image: app, restart: always, cpu_shares: 2, volumes: ["./${key}:/conf", "/srv/${key}:/srv:z"]}`,
  );
  return stackOf({ files: { 'compose.yaml': `services:\n${services.join('\n')}`, a: 'a', b: 'b' } }).notes;
}

test('merges equal notes, and omits the harmless ones', () => {
  expect(notesForPlan(notesOf('a', 'b'), [], false)).toEqual({
    notes: [expect.stringMatching(/^a\.volumes\[0], b\.volumes\[0]: A single file is read-only/)],
    warnings: [expect.stringMatching(/^a\.cpu_shares, b\.cpu_shares: /)],
    omittedWarnings: 0,
  });
});

test('omits the notes of the running revision, even if their lines have moved', () => {
  expect(notesForPlan(notesOf('a', 'b'), noteDigests(notesOf('b')), false)).toEqual({
    notes: [expect.stringContaining('compose.yaml:2: services.a.volumes[0]: ')],
    warnings: [expect.stringContaining('compose.yaml:2: services.a.cpu_shares: ')],
    omittedWarnings: 1,
  });
});

test('--verbose shows known and harmless notes', () => {
  const { notes, warnings } = notesForPlan(notesOf('a'), noteDigests(notesOf('a')), true);
  expect(warnings).toHaveLength(1);
  expect(notes.join()).toContain('SELinux');
});
