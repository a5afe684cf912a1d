import { stackHref } from './stacks.ts';
import type { Remedy } from './types.ts';
import { volumeHref } from './volumes.ts';

export interface RemedyPage {
  readonly label: string;
  readonly href: string;
}

const service = (name: string, tab = '') => `/services/${encodeURIComponent(name)}${tab}`;

/** Returns the page that shows what a remedy asks about, or that has its action. Some remedies need a terminal instead. */
export function pageOf(remedy: Remedy): RemedyPage | undefined {
  switch (remedy.Kind) {
    case 'show-status':
      return { label: 'Open the overview', href: '/' };
    case 'list-nodes':
    case 'list-node-labels':
      return { label: 'Open the nodes', href: '/nodes' };
    case 'inspect-node':
    case 'replace-node':
      return { label: 'Open the node', href: `/nodes/${encodeURIComponent(remedy.NodeID)}` };
    case 'explain':
      return { label: 'See why', href: service(remedy.Service) };
    case 'read-logs':
      return { label: 'Read the logs', href: service(remedy.Service, '/logs') };
    case 'cancel-canary':
    case 'cancel-run':
    case 'inspect-rollout':
    case 'promote-canary':
    case 'remove-service':
    case 'restart':
    case 'roll-back':
    case 'run-job':
      return { label: `Open ${remedy.Service}`, href: service(remedy.Service) };
    case 'cancel-deployment':
    case 'follow-deployment':
    case 'list-revisions':
      return { label: 'Open the deployments', href: `${stackHref(remedy.Stack)}/deployments` };
    case 'roll-back-stack':
      return { label: 'Choose a revision to roll back to', href: `${stackHref(remedy.Stack)}/deployments` };
    case 'inspect-ingress':
      return { label: 'Open the ingress', href: '/ingress' };
    case 'list-snapshots':
      return { label: 'Open the timeline', href: volumeHref(remedy.RecordID) };
    case 'apply-variables':
    case 'list-variables':
      return { label: 'Open the variables', href: `${stackHref(remedy.Stack)}/variables` };
    case 'list-volumes':
    case 'search-snapshots':
      return { label: 'Open the volumes', href: '/volumes' };
    case 'cancel-move':
    case 'list-operations':
      return { label: 'See the progress', href: '/volumes' };
    case 'list-trash':
    case 'restore-stack':
      return { label: 'Open the trash', href: '/volumes' };
    case 'list-images':
    case 'remove-image':
      return { label: 'Open the images', href: '/images' };
    case 'list-destinations':
      return { label: 'Open the destinations', href: '/notifications' };
    default:
      return undefined;
  }
}
