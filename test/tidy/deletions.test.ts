/** Every deletion of a volume or a snapshot must pass through `decideDeletion`. See docs/design/copies.md. */
import { globSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

/** The calls that delete a volume or a snapshot, wherever they are. */
const DELETION =
  /\b(volumes\.remove|volumes\.prune|deleteVolume|deleteIf|deleteSubvolume|nestedDeletion|removePooledData)\(|'subvolume', 'delete'/g;
/** The package that works on the files of volumes could also delete them directly. */
const TREE_DELETION = /\bremoveTree\(|#deleteFiles\(|\brm(Sync)?\([^;]*recursive: true|'rm',/g;

/** The calls that are not inside `disposeOf`, by file. Do not add to them: call `NodeCopies` or `disposeOf` instead. */
const KNOWN_CALLS: Readonly<Record<string, number>> = {
  // It asks `decideDeletion` before each of its calls.
  'src/volumes/copies/node-copies.ts': 4,

  // These implement the deletions, and decide nothing.
  'src/volumes/copies/volume-trash.ts': 3,
  'src/volumes/copies/open.ts': 1,
  'src/volumes/host/volume-engine.ts': 1,
  'src/volumes/pool/btrfs.ts': 6,
  'src/volumes/pool/pooled-data.ts': 2,
  'src/volumes/pool/snapshot-store.ts': 4,
  'src/volumes/pool/streams.ts': 3,
  'src/volumes/pool/volume-pool.ts': 2,
  'src/node/runtime/embedded/embedded.ts': 1,

  // `withDataProtection` passes a request to these handlers only if it concerns no volume with a record.
  'src/api/docker/engine/volumes.ts': 3,

  // These delete their own temporary files.
  'src/volumes/backups/restic.ts': 2,
  'src/volumes/project/fetched-layers.ts': 1,
  'src/volumes/project/merge.ts': 3,
};

/** Returns the code without the arguments of its calls of `disposeOf`. */
function withoutDisposals(code: string): string {
  const start = code.indexOf('disposeOf(');
  if (start < 0) return code;
  let end = start + 'disposeOf('.length;
  for (let depth = 1; depth > 0 && end < code.length; end++) {
    if (code[end] === '(') depth++;
    if (code[end] === ')') depth--;
  }
  return code.slice(0, start) + withoutDisposals(code.slice(end));
}

function countDeletions(file: string, code: string): number {
  const patterns = file.startsWith('src/volumes/') ? [DELETION, TREE_DELETION] : [DELETION];
  return patterns.flatMap((pattern) => withoutDisposals(code).match(pattern) ?? []).length;
}

test('no code deletes a volume or a snapshot without asking decideDeletion', () => {
  // An engine deletes only what it is asked to, and the commands can only send requests to the API.
  const files = globSync('src/**/*.ts').filter((file) => !/\.test\.ts$|^src\/(engine|cli)\//.test(file));
  const counts = files.map((file) => [file, countDeletions(file, readFileSync(file, 'utf8'))] as const);
  expect(Object.fromEntries(counts.filter(([, count]) => count > 0))).toEqual(KNOWN_CALLS);
});

test('finds a new deletion, unless it is a disposal', () => {
  const count = (code: string) => countDeletions('src/volumes/new.ts', code);
  expect(count('await engines.volumes.remove(name);')).toBe(1);
  expect(count('await rm(join(root, name), { recursive: true });')).toBe(1);
  expect(count("await disposeOf('empty', () => engines.volumes.remove(name)); await removeTree(path);")).toBe(1);
});
