import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { type Browser, chromium, type Page } from 'playwright-core';
import { succeed } from './command.ts';

/** Starts the Chromium that is on the `PATH`, without a window. */
export async function launchBrowser(): Promise<Browser> {
  const executablePath = await succeed('sh', ['-c', 'command -v chromium']);
  // Playwright would exit on Ctrl-C, before a benchmark has removed its lab.
  return chromium.launch({ executablePath, handleSIGINT: false, args: ['--disable-gpu', '--disable-quic'] });
}

/** Runs `ruche lab dashboard` from the bundle, and returns its login link. */
export async function startLabDashboard(lab: string): Promise<{ link: string; origin: string; stop(): void }> {
  const child = spawn(process.execPath, ['dist/ruche.mjs', 'lab', 'dashboard', '--lab', lab], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  for await (const line of createInterface(child.stdout)) {
    const link = /http:\S+/.exec(line)?.[0];
    if (link !== undefined) return { link, origin: new URL(link).origin, stop: () => void child.kill() };
  }
  throw new Error('ruche lab dashboard exited without printing a link');
}

/** Returns the headers with which a page that is logged in authenticates. */
export async function sessionHeaders(page: Page): Promise<{ cookie: string; 'x-ruche-session-key': string }> {
  const cookie = (await page.context().cookies()).map(({ name, value }) => `${name}=${value}`).join('; ');
  return { cookie, 'x-ruche-session-key': await page.evaluate<string>(`localStorage.getItem('session-key')`) };
}
