import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { type Browser, chromium, type Page, type Request } from 'playwright-core';
import { messageOf } from '../../src/base/index.ts';
import { succeed } from './command.ts';

/** Starts the Chromium that is on the `PATH`, without a window. */
export async function launchBrowser(args: readonly string[] = []): Promise<Browser> {
  const executablePath = await succeed('sh', ['-c', 'command -v chromium']);
  // Playwright would exit on Ctrl-C, before a benchmark has removed its lab.
  return chromium.launch({ executablePath, handleSIGINT: false, args: ['--disable-gpu', '--disable-quic', ...args] });
}

const NETWORK_CHANGED = 'net::ERR_NETWORK_CHANGED';
const MAX_LOAD_ATTEMPTS = 5;

/**
 * Loads a page with its scripts. Chromium aborts the connections that it is opening when any address of the machine changes,
 * as happens whenever another test creates a lab. The load is repeated after that error, and after no other.
 */
export async function load(page: Page, url: string): Promise<void> {
  for (let attempt = 0; attempt < MAX_LOAD_ATTEMPTS; attempt++) {
    let wasInterrupted = false;
    const onFailure = (request: Request) => {
      if (request.failure()?.errorText === NETWORK_CHANGED) wasInterrupted = true;
    };
    page.on('requestfailed', onFailure);
    try {
      await page.goto(url);
      if (!wasInterrupted) return;
    } catch (error) {
      if (!messageOf(error).includes(NETWORK_CHANGED)) throw error;
      // Chromium now shows its error page, which would interrupt the next navigation.
      await page.waitForURL(/^chrome-error:/);
    } finally {
      page.off('requestfailed', onFailure);
    }
  }
  throw new Error(`${url} failed with ${NETWORK_CHANGED} ${MAX_LOAD_ATTEMPTS} times`);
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
