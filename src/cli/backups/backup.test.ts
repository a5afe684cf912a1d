import { Command } from 'commander';
import { expect, test } from 'vitest';
import { registerBackup, verifyInstructions } from './backup.ts';

test('suggests a verify command that supplies the passphrase and quotes its paths', () => {
  expect(verifyInstructions('my backup', '/run/r.sock', { passphraseFile: 'key' })).toBe(
    "To check it, run: ruche backup verify 'my backup' --passphrase-file key",
  );
  expect(verifyInstructions('b', '/run/r.sock', {})).toContain(
    'run: docker -H unix:///run/r.sock swarm unlock-key -q | ruche backup verify b --passphrase-file -',
  );
});

test.each([
  ['/no/backup', import.meta.filename, 'the backup /no/backup does not exist; check the path'],
  [import.meta.filename, '/no/key', 'the passphrase file /no/key does not exist; check the path'],
  ['/', import.meta.filename, 'the backup / is a directory; specify a file'],
])('names the file that cannot be read (%#)', async (file, passphraseFile, message) => {
  const program = new Command();
  registerBackup(program);
  const args = ['backup', 'verify', file, '--passphrase-file', passphraseFile];
  await expect(program.parseAsync(args, { from: 'user' })).rejects.toThrow(message);
});
