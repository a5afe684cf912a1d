import type { Command } from 'commander';
import { registerDashboard } from './access/dashboard.ts';
import { registerEndpoint, registerSso } from './access/endpoint.ts';
import { registerLogin } from './access/login.ts';
import { registerToken, registerUser } from './access/users.ts';
import { registerAudit } from './audit.ts';
import { registerBackup } from './backup.ts';
import { registerCluster } from './cluster.ts';
import { registerCompletion } from './completion.ts';
import { registerCopy } from './copy/command.ts';
import { registerCron } from './cron.ts';
import { registerDeploy } from './deploy.ts';
import { registerEnv } from './env.ts';
import { registerExec } from './exec.ts';
import { registerExplain } from './explain.ts';
import { addExamples } from './help/examples.ts';
import { registerHelp } from './help/overview.ts';
import { registerHistory } from './history.ts';
import { registerImage } from './image.ts';
import { registerIngress } from './ingress.ts';
import { registerLogs } from './logs.ts';
import { registerMembership } from './membership.ts';
import { type NodeCommands, nodeCommandPlaceholders, nodeCommands } from './node-commands.ts';
import { registerNotify } from './notify.ts';
import { writeOutput } from './output.ts';
import { registerPortForward } from './port-forward.ts';
import { acceptShortNames } from './project.ts';
import { registerRebalance } from './rebalance.ts';
import { registerRecipe } from './recipe/command.ts';
import { registerRegistry } from './registry.ts';
import { registerRestore } from './restore.ts';
import { registerRollout } from './rollout.ts';
import { createRoot } from './root.ts';
import { registerRun } from './run.ts';
import { registerSecretsAndConfigs } from './secret.ts';
import { registerPs } from './service/ps.ts';
import { registerRestart } from './service/restart.ts';
import { registerScale } from './service/scale.ts';
import { registerNetworks } from './shared-objects.ts';
import { registerRollback, registerStack } from './stack/command.ts';
import { registerStatus } from './status.ts';
import { registerTop } from './top/command.ts';
import { version } from './version.ts';
import { registerVolume } from './volume/command.ts';
import { registerWhatIf } from './what-if.ts';

/** Builds the `ruche` command. docs/reference/cli.md is generated from it. */
export function createProgram(): Command {
  return buildProgram(nodeCommands);
}

/** Builds the command of the client package, which runs on any operating system. */
export function createClientProgram(): Command {
  return buildProgram(nodeCommandPlaceholders);
}

function buildProgram(node: NodeCommands): Command {
  const program = createRoot();
  // A heading applies to the commands that are registered after it.
  program.commandsGroup('Everyday commands:');
  registerDeploy(program);
  registerRollback(program);
  registerPs(program);
  registerLogs(program);
  registerExec(program);
  registerRun(program);
  registerCopy(program);
  registerRestart(program);
  registerScale(program);
  registerStack(program);
  registerStatus(program);
  registerExplain(program);

  program.commandsGroup('Set up a cluster:');
  registerCluster(program, node.restoreOffline);
  node.registerDaemon(program);
  registerMembership(program);

  program.commandsGroup('Manage applications:');
  registerEnv(program);
  registerSecretsAndConfigs(program);
  node.registerNetworkDoctor(registerNetworks(program));
  registerPortForward(program);
  registerImage(program);
  registerRegistry(program);
  registerIngress(program);
  registerRollout(program);
  registerCron(program);
  registerRebalance(program);
  registerRecipe(program);

  program.commandsGroup('Monitor and troubleshoot:');
  registerDashboard(program);
  registerTop(program);
  registerHistory(program);
  registerWhatIf(program);
  registerNotify(program);
  node.registerDoctor(program);

  program.commandsGroup('Control access:');
  registerEndpoint(program);
  registerLogin(program);
  registerUser(program);
  registerToken(program);
  registerSso(program);
  registerAudit(program);

  program.commandsGroup('Back up and migrate:');
  registerVolume(program);
  registerBackup(program);
  registerRestore(program);
  node.registerMigrate(program);

  program.commandsGroup('Other commands:');
  node.registerLab(program);
  registerCompletion(program);
  node.registerDialStdio(program);
  program
    .command('version')
    .description('Print the Ruche, API and Node.js versions')
    .action(() => {
      writeOutput(`ruche ${version} (API 1.51, minimum 1.24; Node.js ${process.versions.node})\n`);
    });
  registerHelp(program);

  acceptShortNames(program);
  addExamples(program);
  return program;
}
