import { Page } from '../components/basics.tsx';
import { Timeline } from '../components/history.tsx';

export function History() {
  return (
    <Page title="History" about="Task failures, deployments, scaling and node changes.">
      <Timeline />
    </Page>
  );
}
