import type { AncestryProof, NodeId } from '../model/index.ts';
import { type CloneIo, cloneAdmissionJob, drillCheckJob, rehearsalCheckJob } from './cluster/clones/index.ts';
import { credentialRefreshJob } from './cluster/image-catalog/index.ts';
import type { RunCredentialHelper } from './cluster/image-catalog/registry-logins.ts';
import type { ReadFindings } from './cluster/notifications/check-job.ts';
import { deliveryJob, problemCheckJob, type SendDelivery } from './cluster/notifications/index.ts';
import { type BackupIo, backupJob, type MaintenanceIo, maintenanceJob } from './data/backups/index.ts';
import { type ChainIo, chainJobs } from './data/chains/index.ts';
import {
  type SendHolders,
  snapshotHoldJob,
  type VolumeOperationIo,
  volumeOperationJob,
} from './data/operations/index.ts';
import { snapshotJob } from './data/snapshots/snapshot-job.ts';
import {
  type Retirement,
  retirementJob,
  type StandbyIo,
  standbyComparisonJob,
  standbyImageJob,
  standbyReleaseJob,
  standbySyncJob,
} from './data/standby/index.ts';
import { type CertificateIssuer, certificateJobs } from './network/ingress/index.ts';
import { announcementJob, type WaitForNetworks } from './replicas/announcement/index.ts';
import type { LeaderJob } from './runtime/leader-job.ts';
import { autoscaleJob, type UsageReader } from './services/autoscale/index.ts';
import {
  type FetchForTask,
  type ImageResolver,
  imageJobs,
  imagePrefetchJob,
  preparationJob,
} from './services/images/index.ts';
import {
  type ComparisonIo,
  dataComparisonJob,
  type ExamineNode,
  earlyVerdictJob,
  failureLogJob,
  type LogTailReader,
  releaseSnapshotJob,
  releaseVerdictJob,
  type StackVolumeIo,
  volumeRemovalJob,
} from './stacks/deployment/index.ts';
import { previewRemovalJob } from './stacks/previews/removal-job.ts';
import {
  copyReviewJob,
  type ReviewCopies,
  type TakeSnapshots,
  type VolumeCheckIo,
  volumeCheckJob,
} from './volumes/records/index.ts';

/** The I/O of the leader's jobs. The daemon passes the real thing, and the simulator passes its own. */
export interface LeaderIo {
  readonly certificates: CertificateIssuer;
  readonly images: Pick<ImageResolver, 'resolve'>;
  readonly runCredentialHelper: RunCredentialHelper;
  readonly readLogTail: LogTailReader;
  readonly readUsage: UsageReader;
  readonly examineNode: ExamineNode;
  readonly waitForNetworks: WaitForNetworks;
  /** A simulated node has neither of these. */
  readonly volumes?: VolumeIo;
  readonly notifications?: NotificationIo;
}

export interface VolumeIo {
  /** A node can become the leader while it still opens, so the jobs wait for this. */
  readonly ready: Promise<void>;
  readonly backups: BackupIo & MaintenanceIo;
  readonly chains: ChainIo;
  readonly operations: VolumeOperationIo;
  readonly checks: VolumeCheckIo;
  readonly takeSnapshots: TakeSnapshots;
  readonly comparisons: ComparisonIo;
  readonly sendHolders: SendHolders;
  readonly reviewCopies: ReviewCopies;
  readonly standby: StandbyIo & { readonly fetch: FetchForTask };
  /** Any manager does this when a node asks for it. See `StandbyRunner.proveAncestry`. */
  readonly proveAncestry: (nodeId: NodeId, signal: AbortSignal) => Promise<AncestryProof>;
  readonly retire: (retirement: Retirement, signal: AbortSignal) => Promise<void>;
  readonly stackVolumes: StackVolumeIo;
  readonly clones: CloneIo;
}

export interface NotificationIo {
  readonly read: ReadFindings;
  readonly send: SendDelivery;
}

function fetchWhenReady({ ready, standby }: VolumeIo): FetchForTask {
  return (request, signal) => ready.then(() => standby.fetch(request, signal));
}

/** Creates every job of the leader. See docs/checklists/new-leader-job.md. */
export function createLeaderJobs(io: LeaderIo): readonly LeaderJob[] {
  const { volumes, notifications } = io;
  return [
    failureLogJob(io.readLogTail),
    releaseVerdictJob(io.examineNode),
    earlyVerdictJob(io.examineNode),
    announcementJob(io.waitForNetworks),
    ...certificateJobs(io.certificates),
    ...imageJobs(io.images),
    autoscaleJob(io.readUsage),
    rehearsalCheckJob(io.examineNode),
    credentialRefreshJob(io.runCredentialHelper),
    ...(volumes === undefined
      ? []
      : [...volumeJobs(volumes, io.readUsage), preparationJob(fetchWhenReady(volumes), io.examineNode)]),
    ...(notifications === undefined ? [] : [problemCheckJob(notifications.read), deliveryJob(notifications.send)]),
  ];
}

function volumeJobs(
  {
    ready,
    backups,
    chains,
    operations,
    checks,
    takeSnapshots,
    comparisons,
    sendHolders,
    reviewCopies,
    standby,
    retire,
    stackVolumes,
    clones,
  }: VolumeIo,
  readUsage: UsageReader,
): readonly LeaderJob[] {
  const jobs: LeaderJob[] = [
    backupJob(backups),
    maintenanceJob(backups),
    ...chainJobs(chains),
    volumeOperationJob(operations),
    volumeCheckJob(checks),
    snapshotJob(takeSnapshots),
    releaseSnapshotJob(takeSnapshots),
    dataComparisonJob(comparisons),
    snapshotHoldJob(sendHolders),
    copyReviewJob(reviewCopies),
    standbySyncJob(standby),
    standbyImageJob(standby),
    standbyComparisonJob(standby),
    standbyReleaseJob(standby, checks),
    imagePrefetchJob((...request) => standby.prepare(...request)),
    retirementJob(retire),
    previewRemovalJob(stackVolumes),
    volumeRemovalJob(stackVolumes),
    cloneAdmissionJob(clones, readUsage),
    drillCheckJob(clones),
  ];
  return jobs.map((job) => ({ ...job, perform: (input, signal) => ready.then(() => job.perform(input, signal)) }));
}
