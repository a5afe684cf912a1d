import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';

/** A source file and its imports. */
export interface SourceFile {
  /** Path relative to the repository root, such as `src/store/store.ts`. */
  readonly path: string;
  /** The package, which is the directory below `src`, such as `store`. */
  readonly packageName: string;
  readonly text: string;
  readonly lines: number;
  readonly isTest: boolean;
  /** Relative imports are resolved to repository paths. Other imports are unchanged. */
  readonly imports: readonly string[];
}

const root = resolve(import.meta.dirname, '../..');

/** Most checks read the same thousands of files, and they share a process. */
const filesByFolder = new Map<string, readonly SourceFile[]>();

/** Returns all TypeScript files below `folder`. */
export function sourceFiles(folder: string): readonly SourceFile[] {
  const files =
    filesByFolder.get(folder) ??
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => /\.tsx?$/.test(name))
      .map((name) => read(join(folder, name)))
      .sort((a, b) => a.path.localeCompare(b.path));
  filesByFolder.set(folder, files);
  return files;
}

/** Returns the TypeScript files in the root of the repository. */
export function configurationFiles(): SourceFile[] {
  return readdirSync(root)
    .filter((name) => name.endsWith('.ts'))
    .map(read);
}

function read(path: string): SourceFile {
  const text = readFileSync(join(root, path), 'utf8');
  const imports = [
    ...text.matchAll(/^(?:import|export)\s[^'"]*?from\s+'([^']+)'|^import\s+'([^']+)'|import\('([^']+)'\)/gm),
  ]
    .map((match) => match[1] ?? match[2] ?? match[3] ?? '')
    .map((name) => (name.startsWith('.') ? relative(root, resolve(root, dirname(path), name)) : name));
  return {
    path,
    packageName: path.split('/')[1] ?? '',
    text,
    lines: text.split('\n').length - 1,
    isTest: /\.(test|bench)\.ts$/.test(path) || path.startsWith('test/support/'),
    imports,
  };
}

/**
 * Returns import cycles among the files, such as `a.ts → b.ts → a.ts`. Imports of types and dynamic imports count. The
 * result is empty exactly if there is no cycle, but it need not list every one.
 */
export function importCycles(files: readonly Pick<SourceFile, 'path' | 'imports'>[]): string[] {
  const importsOf = new Map(files.map(({ path, imports }) => [path, new Set(imports)]));
  const visited = new Set<string>();
  const cycles: string[] = [];
  const visit = (path: string, importers: readonly string[]): void => {
    if (importers.includes(path)) cycles.push([...importers.slice(importers.indexOf(path)), path].join(' → '));
    if (visited.has(path)) return;
    visited.add(path);
    for (const imported of importsOf.get(path) ?? []) visit(imported, [...importers, path]);
  };
  for (const { path } of files) visit(path, []);
  return cycles;
}

/** Returns the cycles among the entries of each folder. A subfolder counts as one entry with the imports of all its files. */
export function folderCycles(files: readonly Pick<SourceFile, 'path' | 'imports'>[]): string[] {
  const edges = new Map<string, string[]>();
  for (const { path, imports } of files) {
    for (const imported of imports) {
      const [from, to] = [path.split('/'), imported.split('/')];
      const depth = from.findIndex((part, index) => part !== to[index]) + 1;
      const entry = from.slice(0, depth).join('/');
      edges.set(entry, [...(edges.get(entry) ?? []), to.slice(0, depth).join('/')]);
    }
  }
  return importCycles([...edges].map(([path, imports]) => ({ path, imports })));
}
