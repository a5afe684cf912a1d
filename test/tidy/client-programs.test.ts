// The client runs on an administrator's machine, among files that a container or another person may have written.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const SOURCE = join(import.meta.dirname, '../../src');
const STARTS_PROGRAM = /(?<![.\w])(spawn|exec|execOutput|streamProgram|runCommand)\(/;

/** Before you add a file, read "The client's machine" in docs/design/access-control.md. Use `runGit` for Git. */
const REVIEWED = {
  'cli/monitoring/dashboard.ts': "the system's browser, with an HTTPS link",
  'cli/everyday/deploy/build/builder.ts': 'docker, without any input from the project',
  'cli/everyday/deploy/build/docker.ts': 'docker build, with GIT_RESTRICTIONS and with each value joined to its option',
  'cli/everyday/tasks/copy/upload.ts': 'tar, with a file name that starts with ./',
  'cli/everyday/deploy/git.ts': "git, without the repository's settings",
  'cli/other/lab.ts': "the user's own command",
  'cli/setup/packages.ts': "Ruche's own assembler of packages, which runs in its installation's directory",
  'cli/setup/recovery/targets.ts': 'ruche lab ls',
  'cli/monitoring/report/report.ts': "journalctl or tail, on the daemon's log",
  'cli/everyday/stack/registry-auth.ts': "a credential helper from the user's own configuration",
  'cli/monitoring/top/session.ts': 'ruche exec',
  'cli/backups/volume/export-destination.ts': 'tar, on a result of normalizeTar',
  'cli/backups/volume/import-source.ts': 'tar, which gets no file names as arguments',
  'client/connect.ts': 'ssh, to an address that no project can set',
  'provision/machine.ts': 'ssh, to a machine that the user names',
  'provision/signature.ts': 'gpgv or ssh-keygen, in a temporary directory',
  'provision/teardown.ts': 'network tools, on a node',
};

test('only reviewed files of the client start programs', () => {
  const files = globSync('{cli,client,compose,migrate,provision}/**/*.ts', { cwd: SOURCE });
  const starting = files.filter(
    (file) => !file.endsWith('.test.ts') && STARTS_PROGRAM.test(readFileSync(join(SOURCE, file), 'utf8')),
  );
  expect(starting.sort()).toEqual(Object.keys(REVIEWED).sort());
});
