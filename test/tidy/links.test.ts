import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');
const pages = globSync(['*.md', '{bench,docs,examples,packaging,skills,src,test,tools}/**/*.md'], { cwd: ROOT }).sort();

describe('Markdown files', () => {
  test('are found', () => {
    expect(pages).toEqual(expect.arrayContaining(['README.md', 'docs/guides/lab.md']));
  });

  test('link only to files and headings that exist', () => {
    expect(findAll((page) => relativeLinks(page).filter((link) => !resolves(page, link)))).toEqual([]);
  });

  test('mention only source paths that exist', () => {
    expect(findAll((page) => sourcePaths(page).filter((path) => !existsSync(join(ROOT, path))))).toEqual([]);
  });
});

test('comments name only pages and headings that exist', () => {
  const files = globSync('{bench,src,test,tools,web}/**/*.{ts,tsx,mjs,pl,sh}', { cwd: ROOT });
  const mentions = files.flatMap((file) => {
    const text = readFileSync(join(ROOT, file), 'utf8');
    return captures(text, /^\s*(?:\/\/|\/?\*|#).*?\b(docs\/[\w/-]+\.md(?:#[\w-]+)?)/gm).map((link) => ({ file, link }));
  });
  expect(mentions.length).toBeGreaterThan(50);
  expect(mentions.filter(({ link }) => !resolves('README.md', link))).toEqual([]);
});

/** Runs a check on every page, and prefixes each result with the name of its page. */
function findAll(check: (page: string) => string[]): string[] {
  return pages.flatMap((page) => check(page).map((result) => `${page}: ${result}`));
}

/** Returns the text of a page without its fenced code blocks. */
function readProse(page: string): string {
  return readFileSync(join(ROOT, page), 'utf8').replace(/^ *```[\s\S]*?^ *```/gm, '');
}

function captures(text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map((match) => match[1] ?? '');
}

/** Returns the targets of inline links, link definitions and HTML attributes, except for absolute URLs. */
function relativeLinks(page: string): string[] {
  const text = readProse(page).replace(/`[^`]*`/g, '');
  const targets = captures(text, /(?:\]\(|^\[[^\]]+\]: +|\b(?:src|href)=")([^\s)"]+)/gm);
  return targets.filter((target) => !/^[a-z]+:/.test(target));
}

function resolves(page: string, link: string): boolean {
  const [path = '', anchor] = link.split('#');
  const target = path === '' ? page : join(dirname(page), path);
  if (!existsSync(join(ROOT, target))) return false;
  return anchor === undefined || !target.endsWith('.md') || anchors(target).has(anchor);
}

/** Returns the anchors that GitHub generates for the headings of a page. Repeated headings get a numeric suffix. */
function anchors(page: string): Set<string> {
  const found = new Set<string>();
  for (const heading of captures(readProse(page), /^#+ +(.+)$/gm)) {
    const slug = heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-');
    let anchor = slug;
    for (let suffix = 1; found.has(anchor); suffix++) anchor = `${slug}-${suffix}`;
    found.add(anchor);
  }
  return found;
}

/** Returns the paths in code spans. For a pattern such as `src/model/<kind>`, it returns the fixed parent directory. */
function sourcePaths(page: string): string[] {
  return captures(readProse(page), /`((?:src|test|tools|bench)\/[^`\s]*)/g).map((path) =>
    path.replace(/[^/]*[*<{].*/, ''),
  );
}
