/**
 * The build step of `ruche deploy`.
 *
 * Each result gets a tag that is derived from its image IDs, and the services refer to that tag. A name that a service
 * uses therefore never moves, so a dry run, a declined plan or a concurrent deployment cannot change what a service runs.
 */

import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { formatBytes, formatList, messageOf, plural } from '../../../../base/index.ts';
import { callApi, type DaemonAddress, fetchApi, responseError } from '../../../../client/index.ts';
import { type Stack, type StackService, stackRequestOf } from '../../../../compose/index.ts';
import { type CatalogImage, v1 } from '../../../../contract/index.ts';
import { parseImageConfig, type SavedLayer } from '../../../../images/index.ts';
import {
  COMMAND,
  imageReferenceOf,
  isInProgress,
  normalImageTag,
  parentStackOf,
  type Service,
} from '../../../../model/index.ts';
import { showLayerProgress, type UploadSource, uploadImage } from '../../../shared/image-upload.ts';
import { printable, writeError } from '../../../shared/output.ts';
import { lacksPrivilege } from '../../../shared/privilege.ts';
import type { Checkout } from '../checkout/checkout.ts';
import { isRemote, translateBuild } from './arguments.ts';
import { inBuildOrder, refersTo, withBaseImages } from './base-images.ts';
import { type Builder, type BuilderFlags, chooseBuilder, engineOf } from './builder.ts';
import { readDockerfile, selectFiles } from './context.ts';
import { ContextReader } from './context-reader.ts';
import { buildImage, tagImage } from './docker.ts';
import { deployBuildError } from './errors.ts';
import { withExportedImages } from './export.ts';
import { BuildPlanner, type Decision, type InputFlags, type Inputs, ignoredFilesRecord, recordOf } from './inputs.ts';
import { BuildLog } from './log.ts';
import { checkStackNetworks, requiredBuilder } from './stack-network.ts';
import { readFilter, summarizeContext } from './summary.ts';
import { replaceTag, taggedImageOf, tagOf, withTag } from './tags.ts';
import { architectureOf, type ListedNode, type Target, targetsOf } from './targets.ts';

const SHARED_CACHE_WARNING =
  'Warning: Docker shares its build cache among all projects, so this branch could put files into later images. Do not build production with this Docker, or choose another one with --builder.';

/** A build produces these itself, or does not need them. */
const DISPOSABLE_PATH =
  /(^|\/)(node_modules|__pycache__|\.?venv|\.\w*cache|\.DS_Store|\.idea|\.vscode)$|\.(log|pyc|swp)$/;

export interface BuildFlags extends BuilderFlags, InputFlags {
  readonly verbose?: true;
}

/** What the steps of one build share. */
interface Session {
  readonly cluster: DaemonAddress;
  readonly stack: string;
  readonly builder: Builder;
  /** The cluster's images before the first build. */
  readonly catalog: readonly CatalogImage[];
  readonly checkout: Checkout;
  readonly reader: ContextReader;
  readonly signal: AbortSignal;
  readonly log: BuildLog;
  /** The results so far. */
  readonly images: BuiltImage[];
}

interface BuiltImage {
  /** A name from the Compose file, as `normalImageTag` returns it. */
  readonly name: string;
  readonly platform: string;
  readonly id: string;
}

export interface BuiltStack {
  /** Its services refer to the built images. */
  readonly stack: Stack;
  /** Gives the images on the user's own Docker their names from the Compose file. It only warns about a failure. */
  readonly nameImages?: () => Promise<void>;
}

/**
 * Builds the images whose inputs have changed, and makes them available to the cluster. It changes no service, and it prints only
 * to the standard error. All builds are checked before the first one starts.
 *
 * @param checkout Receives the records of the builds, and the notes for the plan.
 * @throws {RucheError} One of the `deploy-build` errors, or an error of the cluster.
 */
export async function buildStack(
  cluster: DaemonAddress,
  stack: Stack,
  checkout: Checkout,
  flags: BuildFlags,
): Promise<BuiltStack> {
  if (stack.services.every(({ build }) => build === undefined)) return { stack: withBuiltImages(stack, new Map()) };
  const { nodes, catalog, builder } = await survey(cluster, stack, flags);
  const targets = await inBuildOrder(targetsOf(stack, nodes));
  const reader = new ContextReader();
  const planner = new BuildPlanner(builder, checkout, reader, catalog, flags);
  const decisions = await Array.fromAsync(targets, (target) => planner.decide(target));
  const needed = await neededBuilds(decisions);
  const missingFromBases = await findMissingFromBases(needed);
  for (const decision of decisions) explain(checkout, decision);
  if (needed.length > 0) await checkBuilds(cluster, builder, needed);
  await checkStackNetworks(
    cluster,
    stack,
    builder,
    needed.map(({ target }) => target),
  );
  if (needed.length > 0) warnOfSharedCache(checkout, builder);
  for (const decision of needed) await checkSubmodules(checkout, decision);
  for (const decision of needed) checkCopiedDotenv(checkout, decision);

  // An interrupt must not leave an exported image behind.
  const interrupted = new AbortController();
  const { signal } = interrupted;
  const interrupt = () => interrupted.abort(deployBuildError('deploy-build-interrupted'));
  process.once('SIGINT', interrupt);
  const images: BuiltImage[] = [];
  const tags = new Map<string, string>();
  const tagsByName = new Map<string, string>();
  const session = { cluster, stack: stack.name, builder, catalog, checkout, reader, signal, images };
  try {
    for (const decision of decisions) {
      const { target } = decision;
      const isSkipped = decision.action === 'keep' && !needed.includes(decision);
      if (isSkipped) report(describeUnchanged(decision));
      const tag = isSkipped ? decision.tag : await buildWithLog(session, decision, flags);
      const missingFromBase = missingFromBases.get(decision) ?? [];
      checkLostFiles(checkout, decision, tag, missingFromBase);
      await recordBuild(session, decision, tag, tagsByName, missingFromBase);
      for (const { key } of target.services) tags.set(key, tag);
      for (const name of target.names) tagsByName.set(normalImageTag(name), tag);
    }
    signal.throwIfAborted();
  } catch (error) {
    if (!signal.aborted) throw error;
    report('\nThe build was interrupted, and no service was changed.');
    process.exit(130);
  } finally {
    process.off('SIGINT', interrupt);
  }
  if (needed.length > 0) await checkout.recheckSource();
  const built = withBuiltImages(stack, tags);
  if (needed.length > 0 && !(await isPartOfCluster(builder, nodes)))
    return { stack: built, nameImages: () => nameImages(builder, images, signal) };
  if (needed.some(({ target }) => target.services.some(({ build }) => build?.tags?.length)))
    report(
      `Warning: "tags" is not applied, because all stacks share the names on a node. Use "${COMMAND.dockerTag}" to share an image.`,
    );
  return { stack: built };
}

/** @param tags The tag of each built image, by the key of its service. */
function withBuiltImages(stack: Stack, tags: ReadonlyMap<string, string>): Stack {
  const services = stack.services.filter(isSent).map((service) => withTag(service, tags.get(service.key)));
  const kept = stack.services.filter((service) => !isSent(service)).map(({ spec }) => spec.Name ?? '');
  return { ...stack, services, ...(kept.length > 0 && { unselected: [...(stack.unselected ?? []), ...kept] }) };
}

function isSent({ isBuildOnly }: StackService): boolean {
  return !isBuildOnly;
}

/** Sends the first requests of a build together, because each one costs a round trip. A refusal is reported before any other error. */
async function survey(cluster: DaemonAddress, stack: Stack, flags: BuildFlags) {
  const check = checkDeployable(cluster, stack);
  const nodes = fetchApi<ListedNode[]>(cluster, '/nodes');
  const builder = chooseBuilder(cluster, { ...flags, builder: flags.builder ?? requiredBuilder(stack) }, process.env);
  const catalog = fetchApi(cluster, v1('GET /images'));
  await Promise.allSettled([check, nodes, builder, catalog]);
  await check;
  return { nodes: await nodes, builder: await builder, catalog: await catalog };
}

function warnOfSharedCache({ stack, deployedStack }: Checkout, builder: Builder): void {
  const isPreview = stack !== deployedStack;
  if (isPreview && builder.kind !== 'embedded') report(SHARED_CACHE_WARNING);
}

/** A kept image is built too if another build starts from it, because this builder may not have it. Its services do not change. */
async function neededBuilds(decisions: readonly Decision[]): Promise<Decision[]> {
  const needed: Decision[] = [];
  for (const decision of decisions.toReversed()) {
    const uses = await Promise.all(needed.map(({ target }) => refersTo(target.build, decision.target.names)));
    if (decision.action === 'build' || uses.includes(true)) needed.unshift(decision);
  }
  return needed;
}

/** Returns the ignored files that are missing from each build because its kept base image is rebuilt without them. */
async function findMissingFromBases(needed: readonly Decision[]): Promise<Map<Decision, string[]>> {
  const missingByBuild = new Map<Decision, string[]>();
  for (const decision of needed) {
    const paths: string[] = [];
    for (const [base, inherited] of missingByBuild) {
      const missing = base.action === 'keep' ? [...inherited, ...lostFiles(base)] : inherited;
      if (missing.length > 0 && (await refersTo(decision.target.build, base.target.names))) paths.push(...missing);
    }
    missingByBuild.set(decision, [...new Set(paths)]);
  }
  return missingByBuild;
}

function lostFiles({ inputs }: Decision): string[] {
  return (inputs?.missing ?? []).filter((path) => !DISPOSABLE_PATH.test(path));
}

function explain(checkout: Checkout, decision: Decision): void {
  const { missing = [], context } = decision.inputs ?? {};
  const keys = keysOf(decision.target);
  if (decision.action === 'keep') {
    if (missing.length > 0)
      checkout.notes.add(`The image of ${keys} keeps ${formatList(missing)}, which this checkout does not have.`);
    return;
  }
  for (const name of decision.inputs?.emptyArguments.filter((each) => checkout.definedVariables.has(each)) ?? [])
    checkout.notes.add(
      `The argument ${name} of ${keys} is empty, because a build does not get the stack's variables. To pass it, add this under build.args: ${name}: \${${name}}`,
    );
  if (context?.untracked.length)
    checkout.notes.add(
      `The build of ${keys} can read files that Git does not track: ${formatList(context.untracked)}. Other checkouts build without them, so add those that it does not need to .dockerignore.`,
    );
}

/** Requires confirmation if ignored files are missing from a new image. A build that reproduces the deployed image has lost nothing. */
function checkLostFiles(
  { deployed, risks }: Checkout,
  decision: Decision,
  tag: string,
  missingFromBase: readonly string[],
): void {
  const { target } = decision;
  const records = deployed.Record?.Builds ?? {};
  const isSameImage = target.services.every(
    (service) => records[service.spec.Name ?? '']?.Image === taggedImageOf(service, tag),
  );
  if (isSameImage) return;

  const keys = keysOf(target);
  const ending = 'which this checkout does not have; supply what the image needs, and add the rest to .dockerignore';
  const lost = lostFiles(decision);
  if (lost.length > 0) risks.add(`the running image of ${keys} was built with ${formatList(lost)}, ${ending}`);
  if (missingFromBase.length > 0)
    risks.add(`the base image of ${keys} was built again without ${formatList(missingFromBase)}, ${ending}`);
}

function describeNeed(decision: Decision): string[] {
  if (decision.action === 'keep') return [];
  return [printable(`the image of ${keysOf(decision.target)} must be built because ${decision.cause}`)];
}

async function checkBuilds(cluster: DaemonAddress, builder: Builder, decisions: readonly Decision[]): Promise<void> {
  // The manager enforces this too, but only after it has received the context.
  if (builder.isCluster && (await lacksPrivilege(cluster, 'images')))
    throw deployBuildError('deploy-build-denied', { needs: decisions.flatMap(describeNeed) });
  const problems = decisions.flatMap(({ target }) => problemsOf(target, builder)).map(printable);
  if (problems.length > 0) throw deployBuildError('deploy-build-invalid', { problems });
  if (builder.kind === 'classic')
    report(
      "Warning: Docker's classic builder reads some Dockerfiles differently. For BuildKit, use the docker CLI with the buildx plugin.",
    );
  if (builder.kind === 'buildkit' && builder.rucheVersion !== undefined)
    report(
      "Warning: BuildKit accepts no memory limit, so this build can use all of the node's memory. For a limit, set DOCKER_BUILDKIT=0.",
    );
}

/** A build can copy the ignored `.env` of a developer into an image. A file that the running image was built with counts as chosen. */
function checkCopiedDotenv(checkout: Checkout, { target, inputs }: Decision): void {
  const records = target.services.map(({ spec }) => checkout.deployed.Record?.Builds?.[spec.Name ?? '']);
  for (const [path, digest] of inputs?.context.ignored ?? []) {
    const isChosen = records.some((record) => record?.IgnoredFiles?.[path] === digest);
    if (!/(^|\/)\.env(\.[^/]+)?$/.test(path) || isChosen) continue;
    const name = checkout.relative(join(target.build.context, path));
    const message = `the build of ${keysOf(target)} can copy ${name}, which Git ignores, into the image; to leave it out, add it to .dockerignore`;
    if (checkout.isPreview) checkout.warnings.add(message);
    else checkout.omissions.set(`build:${name}`, message);
  }
}

/** A clone has empty directories in the place of its submodules, and a builder copies those without an error. */
async function checkSubmodules({ repository, risks }: Checkout, { target, inputs }: Decision): Promise<void> {
  if (repository === undefined || isRemote(target.build.context)) return;
  const empty = repository.emptySubmodulesIn(target.build.context);
  if (empty.length === 0) return;
  const read = empty.filter(readFilter(await selectFiles(target.build), inputs?.sources));
  if (read.length > 0)
    risks.add(
      `the image of ${keysOf(target)} lacks the files of ${formatList(read)}; run "git submodule update --init --recursive", or add what it does not need to .dockerignore`,
    );
}

/** @param tags The tags of the earlier targets, by their names. */
async function recordBuild(
  { checkout, reader }: Pick<Session, 'checkout' | 'reader'>,
  decision: Decision,
  tag: string,
  tags: ReadonlyMap<string, string>,
  missingFromBase: readonly string[],
): Promise<void> {
  const { action, target, inputs } = decision;
  const services = target.services.filter(isSent);
  if (action === 'keep') {
    for (const { spec } of services) checkout.keepImage(spec.Name ?? '');
    return;
  }
  // The tag of a kept base does not describe a copy with missing files. A checkout that has them must build this image again.
  const isComparable = inputs !== undefined && inputs.rebuildCause === undefined && missingFromBase.length === 0;
  // If a file has changed or vanished during the build, it is unknown which version the image has.
  const isKnown = isComparable && (await hasSameFiles(checkout, reader, target, inputs).catch(() => false));
  const record = isKnown ? recordOf(target, inputs, tags) : ignoredFilesRecord(inputs?.context);
  for (const service of services)
    checkout.builds.set(service.spec.Name ?? '', { ...record, Image: taggedImageOf(service, tag) });
}

async function hasSameFiles(
  { repository }: Checkout,
  reader: ContextReader,
  { build }: Target,
  inputs: Inputs,
): Promise<boolean> {
  const context = await summarizeContext(build, reader, repository, inputs.sources);
  return isDeepStrictEqual(context, inputs.context) && (await readDockerfile(build)) === inputs.dockerfileText;
}

/** Keeps the builder from using its outdated copy of a base image. */
async function withCurrentBases({ target, inputs }: Decision): Promise<Target> {
  const bases = [...(inputs?.bases ?? [])];
  const outdated = bases.filter(([, { kind }]) => kind === 'outdated');
  if (outdated.length === 0) return target;
  const canPullAll = inputs?.projectBases.length === 0 && bases.every(([, { kind }]) => kind !== 'local');
  if (canPullAll) return { ...target, build: { ...target.build, pull: true } };
  const pinned = new Map(outdated.map(([name, { digest }]) => [name, `${name}@${digest}`]));
  return { ...target, build: await withBaseImages(target.build, pinned) };
}

/** A docker context can lead to a node, or to the Docker Engine below one. Any stack may follow the names there. */
async function isPartOfCluster(builder: Builder, nodes: readonly ListedNode[]): Promise<boolean> {
  if (builder.isCluster || builder.rucheVersion !== undefined) return true;
  const { hostname } = await engineOf(builder);
  return nodes.some(({ Description }) => Description?.Hostname === hostname);
}

async function nameImages(builder: Builder, images: readonly BuiltImage[], signal: AbortSignal): Promise<void> {
  for (const [name, variants] of Map.groupBy(images, (image) => image.name)) {
    const image = variants.find(({ platform }) => architectureOf(platform) === builder.architecture) ?? variants[0];
    if (image === undefined) continue;
    await tagImage(builder, image.id, name, signal).catch((error: unknown) =>
      report(`Warning: ${printable(`cannot tag ${name} on ${builder.description}: ${messageOf(error)}`)}`),
    );
  }
}

/** Makes a target use the earlier results that its Dockerfile names. BuildKit accepts no image ID there, so they get a tag. */
async function withEarlierResults(
  { builder, images, signal }: Session,
  target: Target,
  platform: string,
): Promise<Target> {
  const earlier = images.filter((image) => image.platform === platform);
  const tagged = ({ name, id }: BuiltImage) => replaceTag(name, tagOf([id]));
  const build = await withBaseImages(target.build, new Map(earlier.map((image) => [image.name, tagged(image)])));
  for (const image of earlier)
    if (build.dockerfile_inline?.includes(tagged(image))) await tagImage(builder, image.id, tagged(image), signal);
  return { ...target, build };
}

/**
 * Throws if the user may not deploy the stack, or if another deployment of it is in progress. Other errors are left to the
 * plan, because they can depend on the images.
 */
async function checkDeployable(cluster: DaemonAddress, stack: Stack): Promise<void> {
  const query = { 'dry-run': true, 'check-only': true };
  const body = stackRequestOf(withBuiltImages(stack, new Map()));
  const request = v1('POST /stacks/{name}/deploy', { name: stack.name, query, body });
  const response = await callApi(cluster, request, { isRepeatable: true });
  if (response.ok) return;
  const isDenied = response.status === 403;
  const isBusy = response.status === 409 && (await hasDeploymentInProgress(cluster, stack.name));
  if (isDenied || isBusy) throw responseError(response);
}

async function hasDeploymentInProgress(cluster: DaemonAddress, name: string): Promise<boolean> {
  const response = await callApi(cluster, v1('GET /stacks/{name}/deployment', { name }));
  return response.ok && isInProgress(response.body.Revision.State);
}

function problemsOf({ key, build, platforms }: Target, builder: Builder): string[] {
  const { problems } = translateBuild(build, builder.kind);
  for (const secret of build.secrets)
    if ('file' in secret && !existsSync(secret.file))
      problems.push(`secrets: ${secret.file} does not exist; supply it, because the cluster keeps no files for builds`);
  if (!isRemote(build.context) && statSync(build.context, { throwIfNoEntry: false })?.isDirectory() !== true)
    problems.push(
      `context: ${build.context} is not a directory; correct the path, or deploy an existing image with --no-build`,
    );
  if (isRemote(build.context) && builder.client === 'ruche')
    problems.push(
      'context: the cluster cannot fetch a URL; clone the repository, or build with Docker on this machine',
    );
  const foreign = platforms.filter((platform) => architectureOf(platform) !== builder.architecture);
  if (builder.kind === 'embedded' && foreign.length > 0) {
    const advice = 'build with Docker, or set "platform" on the service';
    problems.push(`platforms: the embedded engine cannot build for ${formatList(foreign)}; ${advice}`);
  }
  return problems.map((problem) => `${build.location.file}:${build.location.line}: services.${key}.build.${problem}`);
}

/**
 * Builds and publishes a target, and returns its tag. It prints only one line if the services already have the result,
 * and after a short rebuild.
 */
async function buildWithLog(session: Omit<Session, 'log'>, decision: Decision, flags: BuildFlags): Promise<string> {
  const current = await withCurrentBases(decision);
  const target = flags.cache === false ? { ...current, build: { ...current.build, no_cache: true } } : current;
  const log = new BuildLog(process.stderr);
  if (flags.verbose) log.flush();
  try {
    const ids = await buildTarget({ ...session, log }, target);
    const tag = decision.action === 'keep' ? decision.tag : await publish({ ...session, log }, target, ids);
    const isRebuild = decision.action === 'build' && session.checkout.deployed.Revision > 0;
    const summary = isRebuild && `The image of ${keysOf(target)} was built because ${decision.cause}.`;
    if (await isDeployed(session, target, tag)) log.replaceWith(describeUnchanged(decision));
    else if (summary && log.isBuffering) log.replaceWith(printable(summary));
    else if (summary) session.checkout.notes.add(summary);
    return tag;
  } finally {
    log.flush();
  }
}

function describeUnchanged(decision: Decision): string {
  const rebuild = decision.action === 'build' ? ` after a rebuild, which ran because ${printable(decision.cause)}` : '';
  return `The image of ${keysOf(decision.target)} is unchanged${rebuild}.`;
}

async function isDeployed(
  { cluster, checkout, signal }: Omit<Session, 'log'>,
  { services }: Target,
  tag: string,
): Promise<boolean> {
  const hasOtherImage = (service: StackService) => {
    const recorded = checkout.deployed.Record?.Builds?.[service.spec.Name ?? '']?.Image;
    return recorded !== undefined && recorded !== taggedImageOf(service, tag);
  };
  if (services.some(hasOtherImage)) return false;
  const filters = JSON.stringify({ name: services.map(({ spec }) => spec.Name) });
  const live = await fetchApi<Service[]>(cluster, `/services?${new URLSearchParams({ filters })}`, { signal });
  const images = new Map(live.map(({ Spec }) => [Spec.Name, imageReferenceOf(Spec)]));
  return services.every((service) => images.get(service.spec.Name) === taggedImageOf(service, tag));
}

/** Returns the builder's image ID for each platform. */
async function buildTarget(session: Session, target: Target): Promise<string[]> {
  const { builder, checkout } = session;
  const request = { ...session, repository: checkout.repository };
  const ids: string[] = [];
  for (const platform of target.platforms) {
    session.log.write(`Building the image of ${keysOf(target)} for ${platform} with ${builder.description}.\n`);
    const id = await buildImage(builder, await withEarlierResults(session, target, platform), platform, request);
    ids.push(id);
    session.images.push(...target.names.map((name) => ({ name: normalImageTag(name), platform, id })));
  }
  return ids;
}

/** Returns the tag under which the cluster knows the result, in the repository of each service's image. */
async function publish(session: Session, target: Target, ids: readonly string[]): Promise<string> {
  const { builder, signal } = session;
  const namesWith = (tag: string) => [...new Set(target.services.map((service) => taggedImageOf(service, tag)))];
  const tag = tagOf(ids);
  const [id] = ids;
  if (id !== undefined && ids.length === 1 && (await isDistributedByCluster(session))) {
    for (const name of namesWith(tag)) await tagImage(builder, id, name, signal);
    return tag;
  }
  if (isInUse(session, namesWith(tag), ids)) {
    session.log.write(`The cluster already has ${formatList(namesWith(tag))}.\n`);
    return tag;
  }
  // Previews come and go, so their tags would pile up on the builder.
  const service = parentStackOf(session.stack) === undefined ? target.services[0]?.spec.Name : undefined;
  return withExportedImages({ builder, ids, service, signal, log: session.log }, async (source) => {
    // Docker's containerd image store identifies an image by its manifest, and the cluster by its configuration.
    const exportedTag = tagOf(source.images.map((image) => image.id));
    for (const name of namesWith(exportedTag)) await upload(session, name, source);
    return exportedTag;
  });
}

/**
 * The managers copy an image from one of their engines, unless it is in Docker's containerd image store. A preview may run
 * only the builds that are known to be its own, and only an upload records that.
 */
async function isDistributedByCluster({ builder, stack }: Session): Promise<boolean> {
  if (!builder.isCluster || parentStackOf(stack) !== undefined) return false;
  return builder.kind === 'embedded' || !(await engineOf(builder)).usesContainerdStore;
}

/**
 * Reports whether the stack already uses exactly these images under these names, which saves exporting them. An upload
 * with other grants does not count, because the services may need privileges that only this user has.
 */
function isInUse({ stack, catalog }: Session, names: readonly string[], ids: readonly string[]): boolean {
  return names.every((name) => {
    const entries = catalog.filter(
      ({ Name, Stack, Origin }) => Origin === 'upload' && Stack === stack && Name === normalImageTag(name),
    );
    const usable = entries.filter(
      ({ ID, Copies, Services, HasOtherGrants }) =>
        ids.includes(ID) && !HasOtherGrants && Copies.length > 0 && Services.length > 0,
    );
    return entries.length === ids.length && usable.length === ids.length;
  });
}

async function upload({ cluster, stack, signal, log }: Session, name: string, source: UploadSource): Promise<void> {
  const onProgress = (layer: SavedLayer, readBytes: number) => {
    if (log.isBuffering) return;
    log.flush();
    showLayerProgress(layer, readBytes);
  };
  if (log.isBuffering) log.write(`Uploading ${name}.\n`);
  const result = await uploadImage(cluster, { ...source, name, stack, signal, onProgress, isForDeployment: true });
  const layerCount = new Set(source.images.flatMap(({ config }) => parseImageConfig(config).diffIds)).size;
  const sentBytes = result.sentLayers.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const sent = `${result.sentLayers.length} of ${plural(layerCount, 'layer')} (${formatBytes(sentBytes)})`;
  log.write(`Uploaded ${name}: sent ${sent}.\n`);
  const failures = result.images.flatMap(({ Failures }) => Failures);
  if (failures.length > 0) log.flush();
  for (const { Node, Reason } of failures) report(`Warning: ${printable(`${Node} has no copy of ${name}: ${Reason}`)}`);
}

function keysOf({ services }: Target): string {
  return formatList(services.map(({ key }) => key));
}

function report(line: string): void {
  writeError(`${line}\n`);
}
