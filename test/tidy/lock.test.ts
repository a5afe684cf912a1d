import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

interface LockedPackage {
  readonly integrity?: string;
  readonly resolved?: string;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
  readonly hasInstallScript?: boolean;
}

const lock: { readonly packages: Readonly<Record<string, LockedPackage>> } = JSON.parse(
  readFileSync('package-lock.json', 'utf8'),
);
const packages = Object.entries(lock.packages).filter(([path]) => path !== '');

test('every locked package has an integrity hash and no registry URL', () => {
  expect(packages.filter(([, locked]) => locked.integrity === undefined).map(([path]) => path)).toEqual([]);
  expect(packages.filter(([, locked]) => locked.resolved !== undefined).map(([path]) => path)).toEqual([]);
});

test('the lockfile includes the optional packages of all platforms', () => {
  const missing = packages.flatMap(([, locked]) =>
    Object.keys(locked.optionalDependencies ?? {}).filter(
      (name) => !packages.some(([path]) => path.endsWith(`node_modules/${name}`)),
    ),
  );
  expect(missing).toEqual([]);
});

test('only the known packages have install scripts, which must never run', () => {
  const scripted = packages
    .filter(([, locked]) => locked.hasInstallScript)
    .map(([path]) => path.replace('node_modules/', ''));
  expect(scripted.sort()).toEqual(['esbuild', 'msgpackr-extract', 'protobufjs']);
});
