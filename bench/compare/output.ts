import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { renderChart } from './chart.ts';
import type { Results } from './results.ts';
import { renderTable, replaceSection } from './table.ts';

const PUBLISHED_DIRECTORY = 'docs/images';

export function readResults(file: string): Results {
  const results: Partial<Results> | null = JSON.parse(readFileSync(file, 'utf8'));
  const { machine, hasIpvs, sizes, missing, trials } = results ?? {};
  if (!machine || hasIpvs === undefined || !sizes || !missing || !Array.isArray(trials) || trials.length === 0)
    throw new Error(`${file} contains no results: pass the compare.json file of an earlier run`);
  return { machine, hasIpvs, sizes, missing, trials };
}

/** Writes `compare.json`, `compare.svg` and `compare.md`. */
export function saveResults(results: Results, directory: string): void {
  saveDataAndChart(results, directory);
  writeFileSync(join(directory, 'compare.md'), `${renderTable(results)}\n`);
}

/** Updates the README and the documentation of the checkout at `root`. */
export function publishResults(results: Results, root: string): void {
  const chart = `![Bar charts of the comparison](${PUBLISHED_DIRECTORY}/compare.svg)`;
  const rawResults = 'The raw results are in [`compare.json`](images/compare.json).';
  const sections = {
    'README.md': chart,
    'docs/benchmarks.md': `${renderTable(results)}\n\n${rawResults}`,
  };
  // Both pages are rendered before anything is written, so that a missing marker leaves all files unchanged.
  const pages = Object.entries(sections).map(([page, section]) => {
    const path = join(root, page);
    return { path, text: replaceSection(readFileSync(path, 'utf8'), section) };
  });
  saveDataAndChart(results, join(root, PUBLISHED_DIRECTORY));
  for (const { path, text } of pages) writeFileSync(path, text);
}

function saveDataAndChart(results: Results, directory: string): void {
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'compare.json'), `${JSON.stringify(results, undefined, 2)}\n`);
  writeFileSync(join(directory, 'compare.svg'), renderChart(results));
}
