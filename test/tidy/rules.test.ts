import { describe, expect, test } from 'vitest';
import { folderCycles, importCycles, sourceFiles } from './imports.ts';
import { allowedImports, pureFolders } from './rules.ts';

// The simulator lives under test/, but the layering rules apply to it as they do to a package.
const sources = [...sourceFiles('src'), ...sourceFiles('test/sim'), ...sourceFiles('test/support')];
const production = sources.filter((file) => !file.isTest);
const packageOf = (path: string) => (path.startsWith('src/') ? path.split('/')[1] : undefined);

describe('packages', () => {
  test('every package is listed in the rules and imports only the packages that they allow', () => {
    const violations = production.flatMap((file) => {
      const allowed = allowedImports[file.packageName];
      if (allowed === undefined)
        return [`${file.path}: package ${file.packageName} is not listed in test/tidy/rules.ts`];
      return file.imports
        .map((imported) => ({ imported, packageName: packageOf(imported.replace(/^test\/support\//, 'src/')) }))
        .filter(
          ({ packageName }) =>
            packageName !== undefined && packageName !== file.packageName && !allowed.includes(packageName),
        )
        .map(({ imported }) => `${file.path} imports ${imported}`);
    });
    expect(violations).toEqual([]);
  });

  test('a package is imported only through its index', () => {
    const violations = sources.flatMap((file) =>
      file.imports
        .filter((imported) => packageOf(imported) !== undefined && packageOf(imported) !== file.packageName)
        .filter((imported) => !imported.endsWith('/index.ts'))
        .filter(() => !file.isTest)
        .map((imported) => `${file.path} imports ${imported}`),
    );
    expect(violations).toEqual([]);
  });

  test('production code imports neither test code nor a test library', () => {
    const isTestCode = /^(test|bench)\/|\.test\.ts$|^(vitest|fast-check)(\/|$)/;
    const violations = production
      .filter((file) => file.path.startsWith('src/'))
      .flatMap((file) => file.imports.filter((name) => isTestCode.test(name)).map((name) => `${file.path}: ${name}`));
    expect(violations).toEqual([]);
  });

  test('test support is in test/support, not in src', () => {
    const isSupport = /[/-](testing|suite|fixtures?|fakes?|mocks?|stubs?|simulated|world)(\.ts$|[/-])/;
    // Simulated workers are a feature of `ruche lab`.
    const isFeature = /^src\/lab\/(simulated\/|plan\/simulated\.ts$)/;
    const violations = production
      .map((file) => file.path)
      .filter((path) => path.startsWith('src/') && isSupport.test(path) && !isFeature.test(path));
    expect(violations).toEqual([]);
  });

  test('pure directories use no I/O, clock or randomness', () => {
    const impure = production
      .filter((file) => pureFolders.some((folder) => file.path.startsWith(folder)))
      .flatMap((file) => {
        const code = file.text.replace(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, '');
        const found =
          code.match(
            /\b(Date\.now|new Date\(\)|Math\.random|setTimeout|setInterval|setImmediate|process\.|performance\.)/g,
          ) ?? [];
        const nodeImports = file.imports.filter((name) => name.startsWith('node:'));
        return [...found, ...nodeImports].map((usage) => `${file.path}: ${usage}`);
      });
    expect(impure).toEqual([]);
  });

  test('the client code that the dashboard shares imports nothing from Node.js', () => {
    const isShared = (path: string) => /^src\/client\/(live\/|demultiplex\.ts$|errors\.ts$)/.test(path);
    const purePackages = ['src/base/index.ts', 'src/contract/index.ts'];
    const violations = production
      .filter((file) => isShared(file.path))
      .flatMap((file) => file.imports.filter((name) => !isShared(name) && !purePackages.includes(name)));
    expect(violations).toEqual([]);
  });

  test('only src/os starts child processes and worker threads', () => {
    const violations = production
      .filter((file) => file.path.startsWith('src/') && !file.path.startsWith('src/os/'))
      .filter((file) =>
        /'(node:)?child_process'|import \{[^}]*(?<!type )\bWorker\b[^}]*\} from 'node:worker_threads'/.test(file.text),
      )
      .map((file) => file.path);
    expect(violations).toEqual([]);
  });

  test('the node lifecycle reads time and randomness only through its context', () => {
    const direct = production
      .filter((file) => /^src\/node\/(lifecycle|identity)\//.test(file.path))
      .filter((file) =>
        /\b(Date\.now|Math\.random|setTimeout|setInterval|performance\.now|AbortSignal\.timeout)\b/.test(file.text),
      )
      .map((file) => file.path);
    expect(direct).toEqual([]);
  });

  test.each(['api', 'cli', 'control', 'model', 'node'])(
    'the folders of %s have no import cycles, at any depth',
    (name) => {
      expect(folderCycles(production.filter(({ packageName }) => packageName === name))).toEqual([]);
    },
  );

  test('folders are reported if they import each other through different files', () => {
    const files = [
      { path: 'p/a/one', imports: ['p/b/deep/one', 'p/a/two'] },
      { path: 'p/b/two', imports: ['p/a/two', 'node:fs'] },
    ];
    expect(folderCycles(files)).toEqual(['p/a → p/b → p/a']);
  });

  test('packages have no import cycles', () => {
    const edges = new Map<string, Set<string>>();
    for (const file of production) {
      for (const imported of file.imports) {
        const packageName = packageOf(imported);
        if (packageName !== undefined && packageName !== file.packageName) {
          edges.set(file.packageName, (edges.get(file.packageName) ?? new Set()).add(packageName));
        }
      }
    }
    const cycles = importCycles([...edges].map(([path, imports]) => ({ path, imports: [...imports] })));
    expect(cycles).toEqual([]);
  });
});

describe('files', () => {
  test('have no import cycles, not even of types', () => {
    const files = [...sourceFiles('src'), ...sourceFiles('web')];
    expect(importCycles(files)).toEqual([]);
  });

  test('are reported if they import each other, but not if they only share an import', () => {
    const files = [
      { path: 'a', imports: ['b', 'c'] },
      { path: 'b', imports: ['c', 'd'] },
      { path: 'c', imports: ['node:fs'] },
      { path: 'd', imports: ['b'] },
    ];
    expect(importCycles(files)).toEqual(['b → d → b']);
  });

  test('have descriptive kebab-case names', () => {
    const name = /^[a-z0-9]+(-[a-z0-9]+)*(\.test|\.bench)?\.ts$/;
    const violations = sources
      .map((file) => file.path)
      .filter((path) => {
        const base = path.split('/').at(-1) ?? '';
        return !name.test(base) || /^(utils?|helpers?|types|misc|common)\.ts$/.test(base);
      });
    expect(violations).toEqual([]);
  });

  test('use no default exports, and wildcard exports only in the indexes that tools/bundle-exports.ts expands', () => {
    const isExpanded = (path: string) => /^src\/(model|commands|go-template)\/(.+\/)?index\.ts$/.test(path);
    const violations = production
      .filter(({ path, text }) => /^export default/m.test(text) || (/^export \* from/m.test(text) && !isExpanded(path)))
      .map((file) => file.path);
    expect(violations).toEqual([]);
  });

  test('contain no markers for unfinished work, suppressed type errors or disabled tests', () => {
    const violations = sources.flatMap((file) =>
      [
        ...file.text.matchAll(
          /\b(TODO|FIXME|XXX|HACK)\b|@ts-(?:ignore|expect-error|nocheck)|\b(?:test|it|describe)\.(?:skip|only|todo)\b/g,
        ),
      ].map((match) => `${file.path}: ${match[0]}`),
    );
    expect(violations).toEqual([]);
  });

  test('tests are skipped only through skipUnless, which reports the reason', () => {
    const violations = [...sourceFiles('src'), ...sourceFiles('test')]
      .filter((file) => /\.(?:runIf|skipIf)\(/.test(file.text))
      .map((file) => file.path);
    expect(violations).toEqual([]);
  });

  test('include the file extension in imports', () => {
    const violations = sources.flatMap((file) =>
      file.imports
        .filter((name) => name.startsWith('src/') && !name.endsWith('.ts'))
        .map((name) => `${file.path}: ${name}`),
    );
    expect(violations).toEqual([]);
  });
});
