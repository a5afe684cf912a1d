import { type Command, Option } from 'commander';
import { callApi, fetchApi } from '../../client/index.ts';
import { readConfiguration } from '../../daemon/index.ts';
import {
  checkHost,
  checkNetworks,
  engineRestartFinding,
  type Finding,
  formatFindings,
} from '../../diagnostics/index.ts';
import { commandOf } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../shared/connection.ts';
import { printResult } from '../shared/output.ts';
import { monitoringCliError } from './errors.ts';
import { type ReportFlags, writeReport } from './report/report.ts';

/** Registers `ruche doctor`, which exits with status 1 if the host lacks a prerequisite. */
export function registerDoctor(program: Command): void {
  program
    .command('doctor')
    .summary('Check this host, or write a bug report')
    .description('Check that this host meets the requirements of Ruche, and suggest fixes')
    .option('--config <file>', 'Path to the configuration file (default: /etc/ruche/ruche.json)')
    .option('--json', 'Print the results as JSON')
    .addOption(
      new Option('--report', 'Write an archive for a bug report to this directory, without secrets').conflicts('json'),
    )
    .addOption(
      new Option('--daemon-log <file>', "For the report, the daemon's log (default: the journal)").implies({
        report: true,
      }),
    )
    .action(async (options: ReportFlags & { json?: true; report?: true }) => {
      const check = async () => {
        const configuration = await readConfiguration(options.config);
        return checkHost(configuration, () => fetchApi(configuration.dockerSocket, '/version'));
      };
      if (options.report) return writeReport(options, check);
      const findings = await check();
      printResult(options, findings, formatFindings(findings));
      if (findings.some((finding) => finding.state === 'missing')) process.exitCode = 1;
    });
}

/** Registers `ruche network doctor`, which exits with status 1 if it finds a problem. */
export function registerNetworkDoctor(network: Command): void {
  network
    .command('doctor')
    .description(
      'Diagnose connectivity problems between tasks, nodes and external hosts, and suggest fixes (requires root)',
    )
    .option('--config <file>', 'Path to the configuration file (default: /etc/ruche/ruche.json)')
    .option('--socket <path>', "Path to the daemon's API socket (default: from DOCKER_HOST or the configuration file)")
    .option('--json', 'Print the results as JSON')
    .action(async (options: ConnectionOptions & { json?: true }) => {
      if (process.getuid?.() !== 0) throw monitoringCliError('network-doctor-needs-root');
      const info = await engineInfo(options);
      const networks = await checkNetworks();
      const hasNetworks = networks.some(({ name, state }) => name === 'networks' && state === 'ok');
      const findings = [...(hasNetworks ? [] : membershipFindings(info)), ...networks, engineRestartFinding(info)];
      printResult(options, findings, formatFindings(findings));
      if (findings.some(({ state }) => state === 'missing')) process.exitCode = 1;
    });
}

interface DaemonInfo {
  readonly LiveRestoreEnabled?: boolean;
  readonly Swarm?: { readonly LocalNodeState?: string };
}

/** The other checks find nothing wrong on a machine that has no networks because it is not a node. */
function membershipFindings(info: DaemonInfo | undefined): Finding[] {
  if (info !== undefined && info.Swarm?.LocalNodeState !== 'inactive') return [];
  const detail = info === undefined ? 'no Ruche daemon responds on this machine' : 'this machine is in no cluster';
  const fix = `run this command on a node of the cluster${info === undefined ? `, or start the daemon: ${commandOf({ Kind: 'start-daemon' })}` : ''}`;
  return [{ name: 'node', state: 'missing', detail, fix }];
}

/** Returns undefined if the daemon is unreachable, because the networks can be checked without it. */
async function engineInfo(options: ConnectionOptions): Promise<DaemonInfo | undefined> {
  const selected = await resolveDaemon(options);
  // The findings are about this host, even if the docker CLI points at another one.
  const socket = typeof selected === 'string' ? selected : (await readConfiguration(undefined)).socket;
  const response = await callApi(socket, '/info').catch(() => undefined);
  return response?.ok ? (response.body as DaemonInfo) : undefined; // The cast follows the Engine API format.
}
