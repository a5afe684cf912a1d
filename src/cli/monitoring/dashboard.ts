import type { Command } from 'commander';
import { callApi, type DaemonAddress, fetchApi } from '../../client/index.ts';
import { v1 } from '../../contract/index.ts';
import { spawn } from '../../os/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { printNote, printPlain } from '../shared/output.ts';
import { monitoringCliError } from './errors.ts';

/** The programs that open a link in the user's browser. */
const OPENERS: Partial<Record<NodeJS.Platform, string>> = { darwin: 'open', win32: 'explorer.exe' };

export function registerDashboard(program: Command): void {
  withConnection(program.command('dashboard'))
    .description('Print the link to the dashboard, and open it in a browser if this is a desktop')
    .action(async (flags: ConnectionOptions) => {
      const link = await findLink(await resolveDaemon(flags));
      printPlain(link);
      if (process.stdout.isTTY) openInBrowser(link);
    });
}

async function findLink(daemon: DaemonAddress): Promise<string> {
  // Every user can reach the dashboard at the address of their login, even without the right to read the settings.
  if (typeof daemon !== 'string' && 'tls' in daemon && (await callApi(daemon, v1('GET /login'))).ok)
    return linkAt(`https://${daemon.url.host}`);
  const { Enabled, URLs, FloatingURL } = await fetchApi(daemon, v1('GET /endpoint'));
  const origin = FloatingURL ?? URLs[0];
  if (!Enabled || origin === undefined) throw monitoringCliError('dashboard-disabled');
  return linkAt(origin);
}

/** Keeps only the host and the port, because the link becomes the argument of a program. */
const linkAt = (origin: string) => `https://${new URL(origin).host}/ui/`;

function openInBrowser(link: string): void {
  const hasDisplay = Boolean(process.env.DISPLAY || process.env.WAYLAND_DISPLAY);
  const opener = OPENERS[process.platform] ?? (hasDisplay ? 'xdg-open' : undefined);
  if (opener === undefined) return;
  spawn(opener, [link], { stdio: 'ignore', detached: true })
    .on('error', () => printNote(`${opener} is not installed, so open the link yourself.`))
    .unref();
}
