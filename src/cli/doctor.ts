import type { Command } from 'commander';
import { askApi } from '../client/index.ts';
import { readConfiguration } from '../daemon/index.ts';
import { engineRestart, examine, examineNetworks, formatFindings } from '../diagnostics/index.ts';
import { type SocketOptions, socketOf } from './socket.ts';

/** `ruche doctor`: what this machine lacks, and the command that mends it. Exit status 1 when something is missing. */
export function registerDoctor(program: Command): void {
  program
    .command('doctor')
    .description('say what this machine lacks to run Ruche, and the command that mends it')
    .option('--config <file>', 'configuration file instead of /etc/ruche/ruche.json')
    .option('--json', 'one JSON array instead of lines')
    .action(async (options: { config?: string; json?: true }) => {
      const findings = await examine(await readConfiguration(options.config));
      process.stdout.write(`${options.json ? JSON.stringify(findings, undefined, 2) : formatFindings(findings)}\n`);
      if (findings.some((finding) => finding.state === 'missing')) process.exitCode = 1;
    });
}

/** `ruche network doctor`: what holds up the packets of this node's networks, and the command that mends it. Exit status 1 when something does. */
export function registerNetwork(program: Command): void {
  program
    .command('network')
    .description('look after the networks of this node')
    .command('doctor')
    .description('say what holds up packets between tasks, nodes and the world, and the command that mends it')
    .option('--config <file>', 'configuration file instead of /etc/ruche/ruche.json')
    .option('--socket <path>', 'socket of the API; else that of DOCKER_HOST, or of the configuration')
    .option('--json', 'one JSON array instead of lines')
    .action(async (options: SocketOptions & { json?: true }) => {
      if (process.getuid?.() !== 0)
        throw new Error('only root sees the networks of this node: sudo ruche network doctor');
      const findings = [...(await examineNetworks()), engineRestart(await engineInfo(options))];
      process.stdout.write(`${options.json ? JSON.stringify(findings, undefined, 2) : formatFindings(findings)}\n`);
      if (findings.some(({ state }) => state === 'missing')) process.exitCode = 1;
    });
}

/** Nothing where no daemon answers: the networks are there without it. */
async function engineInfo(options: SocketOptions): Promise<{ readonly LiveRestoreEnabled?: boolean } | undefined> {
  const answer = await askApi(await socketOf(options, process.env.DOCKER_HOST), '/info').catch(() => undefined);
  return answer?.ok ? (answer.body as { readonly LiveRestoreEnabled?: boolean }) : undefined; // the shape is the Engine API's
}
