// Usage: npm run bench -- NAME [ARGUMENT...] [--json] [--quick] [--only TEXT]
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { messageOf } from '../src/base/index.ts';
import type { Bench } from './runner/bench.ts';
import type { Result } from './runner/statistics.ts';

// The comparison has its own options and output.
if (process.argv[2] === 'compare') {
  const { main } = await import('./compare/main.ts');
  process.exit(await main(process.argv.slice(3)));
}

const benchNames = readdirSync(join(import.meta.dirname, 'cases')).flatMap(
  (file) => /^([a-z-]+)\.ts$/.exec(file)?.[1] ?? [],
);
const { values, positionals } = readArguments();
const [name, ...args] = positionals;
if (name === undefined || !benchNames.includes(name)) exitWithUsage();

const interrupted = new AbortController();
process.once('SIGINT', () => interrupted.abort());
process.once('SIGTERM', () => interrupted.abort());
const { bench }: { bench: Bench } = await import(`./cases/${name}.ts`);
const results = bench.run({
  args,
  quick: values.quick,
  only: values.only,
  progress: (text) => {
    if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${text}`);
  },
  signal: interrupted.signal,
});
if (!values.json) process.stdout.write(`${bench.description}\n${formatHeader()}\n`);
try {
  for await (const result of results) {
    if (process.stderr.isTTY) process.stderr.write('\r\x1b[K');
    process.stdout.write(`${values.json ? JSON.stringify(result) : formatResult(result)}\n`);
    // Yield to the event loop, so that a CPU-bound benchmark can receive an interrupt signal.
    await nextTurn();
  }
} catch (error) {
  if (!interrupted.signal.aborted) throw error;
}
// The time goes to stderr, so that the output of --json contains only results.
process.stderr.write(`${name} took ${process.uptime().toFixed(1)} s\n`);
if (interrupted.signal.aborted) process.exitCode = 130;

function formatHeader(): string {
  const columns = ['n', 'min', 'median', 'p99', 'max', 'baseline', 'ratio'];
  return `${'case'.padEnd(44)}${'unit'.padEnd(8)}${columns.map((column) => column.padStart(9)).join('')}${'interval'.padStart(14)}`;
}

function formatResult(result: Result): string {
  const numbers = [result.n, result.min, result.median, result.p99, result.max, result.baseline, result.ratio];
  const interval = result.interval?.join('–').padStart(14) ?? '';
  const cells = numbers.map((value) => (value === undefined ? '' : String(value)).padStart(9));
  return `${result.case.padEnd(44)}${result.unit.padEnd(8)}${cells.join('')}${interval}`;
}

function readArguments() {
  try {
    return parseArgs({
      allowPositionals: true,
      options: {
        json: { type: 'boolean', default: false },
        quick: { type: 'boolean', default: false },
        only: { type: 'string' },
      },
    });
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n`);
    return exitWithUsage();
  }
}

function exitWithUsage(): never {
  process.stderr.write(
    `Usage: npm run bench -- NAME [ARGUMENT...] [--json] [--quick] [--only TEXT]\nNAME is one of: ${[...benchNames, 'compare'].toSorted().join(', ')}\n`,
  );
  process.exit(2);
}
