import { existsSync, readFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { launchBrowser } from '../../support/browser.ts';
import { succeed } from '../../support/command.ts';

test('the documentation site builds without broken links, and its search finds a guide', async () => {
  await succeed('npm', ['run', 'docs'], { timeoutMs: 500_000, env: { NODE_ENV: 'production' } });
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  const errors: Error[] = [];
  page.on('pageerror', (error) => errors.push(error));
  await page.route('**', (route) =>
    route.fulfill({ path: `dist/site${new URL(route.request().url()).pathname.replace(/\/$/, '/index.html')}` }),
  );
  await page.goto('http://127.0.0.1/');
  await page.locator('.VPSwitchAppearance[title^="Switch"]').first().waitFor();
  await page.getByRole('button', { name: 'Search' }).click();
  await page.getByRole('searchbox').fill('schedule backups');
  await page.getByRole('link', { name: 'Back up and restore > Schedule backups' }).click();
  await page.getByRole('heading', { name: 'Schedule backups' }).waitFor();
  expect(errors).toEqual([]);
});

test('llms.txt links to copies of the sources of the pages', () => {
  const links = readFileSync('dist/site/llms.txt', 'utf8').match(/(?<=\]\()[^)]+/g) ?? [];
  expect(links).toEqual(expect.arrayContaining(['/docs/guides/deploy.md', '/examples/ci/README.md']));
  expect(links.filter((link) => !existsSync(`dist/site${link}`))).toEqual([]);
  expect(readFileSync('dist/site/skills/ruche/SKILL.md', 'utf8')).toBe(readFileSync('skills/ruche/SKILL.md', 'utf8'));
});
