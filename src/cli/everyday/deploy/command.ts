import { readdirSync, statSync } from 'node:fs';
import { type Command, Option } from 'commander';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { type Plan, v1 } from '../../../contract/index.ts';
import {
  COMMAND,
  type ConflictResolution,
  conflictResolutions,
  type PullPolicy,
  parsePreviewStack,
  pullPolicies,
  type StackRequest,
} from '../../../model/index.ts';
import { resolveDaemon, withConnection } from '../../shared/connection.ts';
import type { OutputFlags } from '../../shared/follow/wait.ts';
import { collect } from '../../shared/options.ts';
import { printNote } from '../../shared/output.ts';
import { describeNamesake } from '../../shared/project/name-hint.ts';
import { offerIngress } from '../stack/ingress-offer.ts';
import { printExpiry } from '../stack/previews.ts';
import { withRegistryAuth } from '../stack/registry-auth.ts';
import { failureFields, isVerbose, planAndApply, type SubmitFlags, withSubmitOptions } from '../stack/submit.ts';
import type { LocalDataFlags } from './directories/transfer.ts';
import { describeDisabledService, runningDisabledServices } from './disabled-services.ts';
import { deployCliError } from './errors.ts';
import type { ProjectFlags } from './project.ts';

interface DeployFlags extends ProjectFlags, SubmitFlags, LocalDataFlags, OutputFlags {
  readonly allowEmptyVolumes?: true;
  readonly snapshot?: boolean;
  readonly fileConflicts?: ConflictResolution;
  readonly offline?: true;
  readonly pull?: PullPolicy;
  readonly builder?: string;
  readonly upgradeData?: string[];
  readonly ingress: boolean;
  readonly withData?: true;
  readonly rehearse?: boolean;
  readonly cache?: boolean;
  /** See `planAndApply`. */
  readonly isAgreed?: boolean;
}

export function registerDeploy(program: Command): void {
  const command = program
    .command('deploy')
    .summary('Deploy the Compose project in this directory')
    .description(
      'Plan and deploy a Compose project, and roll it back if it fails. Exits with 0 only if the new revision runs',
    )
    .argument('[service...]', 'Deploy only these services and what they depend on, and keep the others as they are')
    .option(
      '-f, --file <file>',
      'Compose file, or - for stdin (repeatable; default: compose.yaml and its override)',
      collect,
    )
    .option('-p, --project-name <name>', "Name of the stack (default: the project's name)")
    .addOption(new Option('--name <name>', 'The same as --project-name').conflicts('projectName'))
    .option('--preview <name>', 'Deploy a small, temporary copy of the stack, with this prefix in its host names')
    .addOption(
      new Option(
        '--with-data',
        "Fill the volumes of a new preview from the stack's newest snapshots or dumps",
      ).conflicts(['offline', 'localData']),
    )
    .option('--pass-env <name>', 'Variable of your environment that a preview may read (repeatable)', collect)
    .option('--env-file <file>', 'File with variables (repeatable; default: .env)', collect)
    .option('--profile <name>', 'Profile to enable (repeatable)', collect)
    .addOption(
      new Option('--pull <policy>', 'When to look up tags in a registry (default: pull_policy, or always)').choices(
        pullPolicies,
      ),
    )
    .option('--builder <context>', 'Docker context that builds the images, or "cluster" (default: your own Docker)')
    .option('--build', 'Build the images even if their inputs are unchanged')
    .option('--no-cache', 'Build the images, and run every step again')
    .option('--no-build', 'Ignore the key "build", and deploy the images that exist under their names')
    .option('--no-ingress', "Do not enable the ingress for the cluster's first route")
    .option('--with-registry-auth', `Give the services the credentials that "${COMMAND.dockerLogin}" has stored`)
    .option(
      '--local-data <choice>',
      'Whether a new volume gets the files that Git ignores in its directory: copy, skip, or PATH=CHOICE (repeatable)',
      collect,
    )
    .addOption(
      new Option(
        '--file-conflicts <choice>',
        'What happens to a file in a mounted directory that the application has changed too',
      ).choices(conflictResolutions),
    )
    .addOption(
      new Option(
        '--rehearse',
        "First try the release's jobs and its changed services with data on a sealed copy of that data. With --dry-run, stop there",
      ).conflicts(['preview', 'offline']),
    )
    .option('--no-rehearse', 'Ignore the key "rehearse" of x-ruche')
    .option(
      '--allow-empty-volumes',
      'Let a mount start without its data, because it gets another volume, or a node that may have it does not respond',
    )
    .option(
      '--upgrade-data <service>',
      'Move the data of PostgreSQL to the major version of its new image (repeatable)',
      collect,
    )
    .option('--no-snapshot', `Take no snapshots first, so that "${COMMAND.rollback} --data" cannot undo this release`)
    .option(
      '--remove-untracked <path>',
      'Remove the deployed files at this path in the project that this checkout does not have (repeatable)',
      collect,
    )
    .option(
      '--trust <user>',
      "Let this user's variables choose what is read or built here, and let what they supplied run with privileges that they lack (repeatable)",
      collect,
    )
    .option('--offline', 'Only print how the files are translated. This needs no cluster, and changes nothing');
  withConnection(withSubmitOptions(command)).action(deploy);
}

function snapshotChoice({ snapshot }: DeployFlags) {
  return snapshot === false ? { SkipsSnapshots: true } : {};
}

/** An option overrides the key of the file. The key does not apply to a dry run, which would no longer be quick. */
function withRehearsal({ Rehearse, ...request }: StackRequest, { rehearse, dryRun }: DeployFlags): StackRequest {
  if (rehearse) return { ...request, Rehearse: 'always' };
  return Rehearse === undefined || rehearse === false || dryRun ? request : { ...request, Rehearse };
}

export async function deploy(services: readonly string[], flags: DeployFlags): Promise<void> {
  // The YAML library and the Compose schema would slow down the start of every other command.
  const { printTranslation, readStack } = await import('./project.ts');
  const { stackRequestOf } = await import('../../../compose/index.ts');
  const failureRules = failureFields(flags);
  checkFlags(services, flags);
  if (flags.offline) {
    const { stack, outsideFiles } = await readStack(flags, services);
    for (const { message } of outsideFiles) printNote(message);
    return printTranslation(stack, flags);
  }
  const { confirmOutsideFiles } = await import('./outside-files.ts');
  const { chooseLocalData, copyLocalData, listVolumeNames, uploadDirectories } = await import(
    './directories/transfer.ts'
  );
  // Each resolution would log a CI job in again, and start another renewal of its token.
  let connection: Promise<DaemonAddress> | undefined;
  const connect = () => (connection ??= resolveDaemon(flags));
  const project = await readStack(flags, services, {
    listVolumes: async () => listVolumeNames(await connect()),
    readDeployed: async (name) => fetchApi(await connect(), v1('GET /stacks/{name}/checkout', { name })),
  });
  const { directories, existingVolumes, outsideFiles, checkout } = project;
  const { choosePullOrBuild } = await import('./build/pull-or-build.ts');
  const { noteDigests, notesForPlan } = await import('./file-notes.ts');
  const { Notes: knownNotes = [] } = checkout.deployed.Record ?? {};
  const {
    stack,
    questions,
    notes: imageNotes,
  } = flags.build === undefined && flags.cache !== false
    ? choosePullOrBuild(project.stack, checkout.deployed, flags.pull)
    : { stack: project.stack, questions: [], notes: [] };
  await checkout.readSource();
  if (!flags.yes) await confirmOutsideFiles(outsideFiles);
  const daemon = await connect();
  const localData = await chooseLocalData(directories, existingVolumes, flags);

  const { buildStack } = await import('./build/build-stack.ts');
  const built = flags.build === false ? { stack } : await buildStack(daemon, stack, checkout, flags);
  await uploadDirectories(daemon, project);
  project.store(built.stack);

  const unversioned = directories.filter(({ kind, isVersioned }) => kind === 'data' && !isVersioned);
  const absolutePaths = stack.services.flatMap((service) => service.absolutePaths ?? []);
  const NewAbsolutePaths = absolutePaths
    .filter(({ volume }) => !existingVolumes.has(volume) && !localData.copied.some((each) => each.volume === volume))
    .map(({ path }) => ({ Path: path, HasFiles: hasFiles(path) }));
  const disabled = await runningDisabledServices(daemon, stack);
  const fields = {
    ...checkout.requestFields(
      stack.isPartial === true || disabled.length > 0,
      noteDigests(stack.notes),
      absolutePaths.map(({ path }) => path),
    ),
    ...(NewAbsolutePaths.length > 0 && { NewAbsolutePaths }),
    ...failureRules,
    ...(flags.allowEmptyVolumes && { AllowsEmptyVolumes: true }),
    ...snapshotChoice(flags),
    ...(flags.withData && { WithData: true }),
    ...(flags.upgradeData && { UpgradedData: flags.upgradeData.map((service) => fullNameOf(service, stack)) }),
    ...(flags.trust && { TrustedUsers: flags.trust }),
    ...(flags.fileConflicts && { FileConflicts: flags.fileConflicts }),
    ...(unversioned.length > 0 && { UnversionedVolumes: unversioned.map(({ volume }) => volume) }),
    ...(unversioned.some(({ isInCheckout }) => isInCheckout) && { IsCheckout: true }),
  };
  const request = withRehearsal({ ...stackRequestOf(built.stack, flags.pull), ...fields }, flags);
  const body = flags.withRegistryAuth ? await withRegistryAuth(request) : request;
  const preview = parsePreviewStack(stack.name);
  const mayBeClone =
    project.isNamedByDirectory && !stack.isPartial && preview === undefined && checkout.deployed.Record === undefined;
  const nameWarnings = mayBeClone ? await describeNamesake(daemon, project.stack) : [];
  const notesFor = (plan: Plan) => {
    // Until a revision has succeeded, a note may explain why.
    const known = plan.Current === undefined ? [] : knownNotes;
    const { notes, warnings, omittedWarnings } = notesForPlan(stack.notes, known, isVerbose(flags));
    const untracked = checkout.describe(plan, isVerbose(flags));
    return {
      notes: [...disabled.map(describeDisabledService), ...imageNotes, ...notes, ...untracked.notes],
      risks: untracked.risks,
      questions,
      omittedWarnings,
      warnings: [
        ...nameWarnings,
        ...warnings,
        ...untracked.warnings,
        ...localData.warnings,
        ...outsideFiles.map(({ message }) => message),
      ],
    };
  };
  const omissionsFor = (plan: Plan | undefined) => checkout.omissionsOf(plan);
  const beforeApply = (plan: Plan) => copyLocalData(daemon, localData.copied, plan);
  const specs = stack.services.map(({ spec }) => spec);
  const amend = async (plan: Plan) => (flags.ingress ? await offerIngress(daemon, plan, specs) : plan);
  const agreement = flags.isAgreed && ({ isAgreed: true } as const);
  await planAndApply(
    daemon,
    { name: stack.name, action: 'deploy', body, notesFor, omissionsFor, amend, beforeApply, ...agreement },
    flags,
  );
  if (flags.dryRun || process.exitCode) return;
  // The names of the images on the user's Docker stand for the stack itself.
  if (preview === undefined) await built.nameImages?.();
  else await printExpiry(daemon, stack.name, flags);
}

/** Returns the name of a service in the cluster, given that name or its key in the file. */
function fullNameOf(
  service: string,
  stack: { readonly name: string; readonly services: ReadonlyArray<{ readonly key: string }> },
): string {
  const isKey = stack.services.some(({ key }) => key === service);
  return isKey || !service.startsWith(`${stack.name}_`) ? `${stack.name}_${service}` : service;
}

function checkFlags(services: readonly string[], flags: DeployFlags): void {
  if (flags.withData && (flags.preview === undefined || services.length > 0))
    throw deployCliError('preview-data-unavailable', { reason: 'it needs --preview, and it deploys all services' });
  if (flags.cache === false && flags.build === false) throw deployCliError('deploy-cache-without-build');
}

/** Reports whether a path is a file, or a directory that is not empty. */
function hasFiles(path: string): boolean {
  const info = statSync(path, { throwIfNoEntry: false });
  return info !== undefined && (!info.isDirectory() || readdirSync(path).length > 0);
}
