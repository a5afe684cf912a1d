import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('..', import.meta.url));
const CONTENT = join(ROOT, 'site/content');

/** Matches code, which is left unchanged, or the path of a relative link. */
const CODE_OR_LINK = /^ *```[\s\S]*?^ *```|`[^`]*`|\]\((?![a-z]+:)([^\s)#]+)/gm;
const LANGUAGES = ['json', 'sh', 'ts', 'yaml', 'yml'];
/** The files and directories that become pages. `collectPages` adds those that it finds. */
const sources = new Set(['README.md']);

/**
 * Copies README.md and everything that is reachable through its links to a directory for VitePress, and returns that directory.
 * A linked source file or directory becomes a page, so the site needs no repository browser. Throws if a link is broken.
 */
export function collectPages() {
  rmSync(CONTENT, { recursive: true, force: true });
  cpSync(join(ROOT, 'web/styles/logo.svg'), join(CONTENT, 'public/logo.svg'));
  for (const path of sources) {
    const page = pageOf(path);
    const text = markdownOf(path).replace(CODE_OR_LINK, (match, link) => {
      if (link === undefined) return match;
      const target = join(dirname(page), link);
      if (!existsSync(join(ROOT, target))) throw new Error(`${path} links to ${link}, which does not exist`);
      if (/\.(png|svg)$/.test(target)) {
        cpSync(join(ROOT, target), join(CONTENT, 'public', target));
        return `](/${target}`;
      }
      sources.add(existsSync(join(ROOT, target, 'README.md')) ? join(target, 'README.md') : target);
      return `](/${pageOf(target)}`;
    });
    mkdirSync(dirname(join(CONTENT, page)), { recursive: true });
    writeFileSync(join(CONTENT, page), text);
  }
  return CONTENT;
}

/**
 * Writes `llms.txt` (https://llmstxt.org) to a built site, and copies the source of each page beside its HTML for coding agents.
 * The sources keep their paths in the repository, so their relative links work.
 *
 * @param base The path under which the site is served, with a slash at both ends.
 */
export function writeAgentFiles(outDir, base) {
  for (const path of sources) if (!isDirectory(path)) cpSync(join(ROOT, path), join(outDir, path));

  const read = (path) => readFileSync(join(ROOT, path), 'utf8');
  const contents = read('docs/README.md');
  const sections = contents
    .slice(contents.indexOf('\n## '))
    .replace(
      /\]\((.+?)\)/g,
      (_, link) => `](${join(base, 'docs', link)}${isDirectory(join('docs', link)) ? '/' : ''})`,
    );
  const text = `# Ruche

> ${JSON.parse(read('package.json')).description}

Ruche is compatible with Docker Swarm, and it deploys Compose projects with \`ruche deploy\`. Its other features are set with labels that
start with \`ruche.\`. Unknown labels are rejected, so look them up in the reference.

## For coding agents

- [The skill file](${base}skills/ruche/SKILL.md): rules, a Compose file and the everyday commands
- [Labels](${base}docs/reference/labels.md): all labels, with their values and defaults
- [Tutorial](${base}docs/tutorial.md): an application from its Dockerfile to production
${sections}`;
  writeFileSync(join(outDir, 'llms.txt'), text);
}

const isDirectory = (path) => statSync(join(ROOT, path)).isDirectory();

function pageOf(path) {
  if (isDirectory(path)) return join(path, 'index.md');
  return path.endsWith('.md') ? path.replace(/README\.md$/, 'index.md') : `${path.replace(/\.(\w+)$/, '-$1')}.md`;
}

function markdownOf(path) {
  const title = `---\nsearch: false\n---\n# ${path}\n\n`;
  if (isDirectory(path))
    return (
      title +
      readdirSync(join(ROOT, path))
        .map((name) => (name.endsWith('.md') ? `- [${name}](${name})\n` : `- \`${name}\`\n`))
        .join('')
    );
  const text = readFileSync(join(ROOT, path), 'utf8');
  const language = LANGUAGES.find((name) => extname(path) === `.${name}`) ?? 'text';
  return path.endsWith('.md') ? text : `${title}\`\`\`\`${language}\n${text}\n\`\`\`\`\n`;
}
