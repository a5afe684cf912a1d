// Lints the files that have changed since the branch left main, for `npm run check`. `npm test` lints all files.
//
// Each rule in biome.json looks at one file at a time, so a change cannot cause a finding in another file.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { changesOfBranch } from './test-changes.ts';

/** A change to one of these files can change the rules or the linter itself. */
const CONFIGURATION = ['biome.json', 'package-lock.json'];

const changes = changesOfBranch();
const files = changes.filter((file) => existsSync(file));
// On a clean main branch, or without Git, there are no changes to go by.
const lintsAll = files.length === 0 || changes.some((file) => CONFIGURATION.includes(file));
const flags = ['--error-on-warnings', '--no-errors-on-unmatched', '--files-ignore-unknown=true'];
const { status, error } = spawnSync('node_modules/.bin/biome', ['check', ...flags, ...(lintsAll ? ['.'] : files)], {
  stdio: 'inherit',
});
if (error !== undefined) throw error;
process.exitCode = status ?? 1;
