import type { ReactNode } from 'react';
import { Link, useLocation } from 'wouter';
import { commandOf, isKnownRemedy } from '../../src/contract/wording/remedies.ts';
import { useCluster } from '../data/cluster.ts';
import type { Finding } from '../data/findings.ts';
import { denial } from '../data/session.ts';
import { stackHref } from '../data/stacks.ts';
import type { Remedy } from '../data/types.ts';
import { volumeHref } from '../data/volumes.ts';
import { Action, requestAction } from './action.tsx';
import { Command } from './basics.tsx';
import { BackUp, ResetVolume, SwitchToStandby } from './data-actions.tsx';
import { Icon } from './icon.tsx';
import { ReplaceNode } from './replace-node.tsx';

/** Lists problems, each with its remedies beside it. */
export function Findings({ findings }: { findings: readonly Finding[] }) {
  if (findings.length === 0) return null;
  return (
    <ul className="findings">
      {findings.map(({ id, tone, subject, message, hint, stack, remedies }) => (
        <li key={id} className={tone}>
          <Icon name={tone === 'idle' ? 'info' : tone} />
          <div>
            <p>
              {subject && (
                <>
                  <Link className="name" href={subject.href}>
                    {subject.name}
                  </Link>
                  {': '}
                </>
              )}
              {message}
              {hint && <small className="details">{hint}</small>}
            </p>
            {remedies.length > 0 && (
              <div className="row">
                {remedies.map((remedy, at) => (
                  <RemedyButton
                    key={JSON.stringify(remedy)}
                    remedy={remedy}
                    stack={stack}
                    isBest={at === 0 && tone === 'bad'}
                  />
                ))}
              </div>
            )}
          </div>
        </li>
      ))}
    </ul>
  );
}

const link = (label: string, href: string) => (
  <Link className="button" href={href}>
    {label}
  </Link>
);

/** It shows nothing for a kind that only a newer manager knows. */
function RemedyButton({ remedy, stack, isBest }: { remedy: Remedy; stack: string | undefined; isBest: boolean }) {
  const { nodeById } = useCluster();
  const action = (label: string, subject: string, denied: string | undefined, form: ReactNode) => (
    <Action
      label={label}
      subject={subject}
      denied={denied}
      kind={isBest && !denied ? 'primary' : undefined}
      outlivesButton
    >
      {form}
    </Action>
  );
  const denied = denial.operate(stack);
  const serviceAction = (label: string, service: string) => (
    <PageAction label={label} subject={service} href={`/services/${service}`} denied={denied} />
  );
  switch (remedy.Kind) {
    case 'switch-to-standby':
      return action(
        'Switch to the standby',
        `of ${remedy.Replica}`,
        denied,
        <SwitchToStandby replica={remedy.Replica} node={remedy.Node} acceptsDataLoss />,
      );
    case 'replace-node': {
      const node = nodeById.get(remedy.NodeID);
      return node && action(`Replace ${node.Name}`, '', denial.admin(), <ReplaceNode node={node} />);
    }
    case 'reset-volume':
      return action('Continue without the data', `of ${remedy.Volume}`, denied, <ResetVolume remedy={remedy} />);
    case 'back-up':
      return action(
        'Back up',
        remedy.Service ?? 'the cluster state',
        remedy.Service ? denied : denial.admin(),
        <BackUp service={remedy.Service} />,
      );
    case 'cancel-canary':
      return serviceAction('Cancel canary', remedy.Service);
    case 'roll-back':
      return serviceAction('Roll back', remedy.Service);
    case 'run-job':
      return serviceAction('Run', remedy.Service);
    case 'scale-to-one':
      return serviceAction('Scale', remedy.Service);
    case 'activate-node': {
      const node = nodeById.get(remedy.NodeID);
      return (
        node && (
          <PageAction
            label="Activate"
            subject={node.Name}
            href={`/nodes/${node.ID}`}
            denied={denial.privilege('nodes')}
          />
        )
      );
    }
    case 'inspect-node':
      return link('Open the node', `/nodes/${remedy.NodeID}`);
    case 'list-snapshots':
      return link('Open the timeline', volumeHref(remedy.RecordID));
    case 'explain':
      return link('See why', `/services/${remedy.Service}`);
    case 'read-logs':
      return link('Read the logs', `/services/${remedy.Service}/logs`);
    case 'list-revisions':
      return link('Open the deployments', `${stackHref(remedy.Stack)}/deployments`);
    case 'inspect-ingress':
      return link('Open the ingress', '/ingress');
    case 'list-operations':
      return link('See the progress', '/volumes');
    case 'list-images':
      return link('Open the images', '/images');
    case 'list-destinations':
      return link('Open the destinations', '/notifications');
    case 'restart':
      return serviceAction('Restart', remedy.Service);
    case 'roll-back-stack':
      return link('Choose a revision to roll back to', `${stackHref(remedy.Stack)}/deployments`);
    case 'restore-stack':
      return link('Open the trash', '/volumes');
    default:
      return isKnownRemedy(remedy) && <CommandRemedy remedy={remedy} />;
  }
}

/** Shows a remedy that the dashboard cannot carry out. */
function CommandRemedy({ remedy }: { remedy: Remedy }) {
  return (
    <div className="row">
      {'RunsOn' in remedy && <small>Run on {remedy.RunsOn}</small>}
      <Command text={commandOf(remedy)} />
    </div>
  );
}

interface PageActionProps {
  label: string;
  subject: string;
  href: string;
  denied: string | undefined;
}

/** Opens an action on the page of its subject, which then shows the progress. */
function PageAction({ label, subject, href, denied }: PageActionProps) {
  const [, navigate] = useLocation();
  const title = `${label} ${subject}`;
  const open = () => {
    navigate(href);
    requestAction(title);
  };
  return (
    !denied && (
      <button type="button" aria-label={title} onClick={open}>
        {label}
      </button>
    )
  );
}
