import type { Command } from 'commander';
import { registerAudit } from './access/audit.ts';
import { registerEndpoint, registerSso } from './access/endpoint.ts';
import { registerLogin } from './access/login.ts';
import { registerToken, registerUser } from './access/users.ts';
import { registerCron } from './applications/cron.ts';
import { registerEnv } from './applications/env/command.ts';
import { registerImage } from './applications/image.ts';
import { registerIngress } from './applications/ingress/command.ts';
import { registerPortForward } from './applications/port-forward.ts';
import { registerRebalance } from './applications/rebalance.ts';
import { registerRecipe } from './applications/recipe/command.ts';
import { registerRegistry } from './applications/registry.ts';
import { registerRollout } from './applications/rollout.ts';
import { registerSecretsAndConfigs } from './applications/secret.ts';
import { registerNetworks } from './applications/shared-objects.ts';
import { registerBackup } from './backups/backup.ts';
import { registerRestore } from './backups/restore.ts';
import { registerVolume } from './backups/volume/command.ts';
import { registerDeploy } from './everyday/deploy/command.ts';
import { registerExplain } from './everyday/explain.ts';
import { registerLogs } from './everyday/logs/command.ts';
import { registerPs } from './everyday/service/ps.ts';
import { registerRestart } from './everyday/service/restart.ts';
import { registerScale } from './everyday/service/scale.ts';
import { registerRollback, registerStack } from './everyday/stack/command.ts';
import { registerStatus } from './everyday/status.ts';
import { registerCopy } from './everyday/tasks/copy/command.ts';
import { registerExec } from './everyday/tasks/exec.ts';
import { registerRun } from './everyday/tasks/run.ts';
import { registerDashboard } from './monitoring/dashboard.ts';
import { registerHistory } from './monitoring/history.ts';
import { registerNotify } from './monitoring/notify.ts';
import { registerTop } from './monitoring/top/command.ts';
import { registerWhatIf } from './monitoring/what-if.ts';
import { type NodeCommands, nodeCommandPlaceholders, nodeCommands } from './node-commands.ts';
import { registerCompletion } from './other/completion.ts';
import { addExamples } from './other/help/examples.ts';
import { registerHelp } from './other/help/overview.ts';
import { createRoot } from './root.ts';
import { registerCluster } from './setup/cluster.ts';
import { registerMembership } from './setup/membership.ts';
import { writeOutput } from './shared/output.ts';
import { acceptShortNames } from './shared/project/project.ts';
import { version } from './shared/version.ts';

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
