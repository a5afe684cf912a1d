import type { ReactNode } from 'react';
import { Link, useLocation } from 'wouter';
import { commandOf, isKnownRemedy } from '../../src/commands/render.ts';
import { useCluster } from '../data/cluster.ts';
import type { Finding } from '../data/findings.ts';
import { pageOf } from '../data/remedy-pages.ts';
import { denial } from '../data/session.ts';
import type { Remedy } from '../data/types.ts';
import { Action, requestAction } from './action.tsx';
import { Command, RemedyLinks } from './basics.tsx';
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
    case 'scale-to-zero':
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
    case 'restart':
      return serviceAction('Restart', remedy.Service);
    default:
      return pageOf(remedy) ? (
        <RemedyLinks remedies={[remedy]} />
      ) : (
        isKnownRemedy(remedy) && <CommandRemedy remedy={remedy} />
      );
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
