"""`halab tour`: a finished cluster to play with."""

import click

from halab.core import manifests, progress_events
from halab.core.errors import UsageError
from halab.course import clusters
from halab.host import saved_clusters
from halab.lab import incident_record
from halab.lab.lab import get_current_lab
from halabctl import chapter_choice
from halabctl.cli.incident_commands import _lock_lab
from halabctl.cli.lab_host_entry import rerun_and_cache_snapshots, start_host_for_run
from halabctl.run import exchange
lazy from halabctl.run import reset


@click.command()
@click.option("--end", is_flag=True, help="remove the tour's cluster, and bring your own back")
def tour(end: bool) -> int:
    """Get a finished cluster to play with.

    halab keeps your own cluster meanwhile. It keeps nothing that you do on the tour's.

    Example: halab tour && halab drill power-cut
    """
    lab, last_chapter = get_current_lab(), manifests.find_first_with_service().name
    if not lab.settings.capabilities.makes_nodes:
        raise UsageError("the tour needs nodes that halab makes", fix="begin with chapter 02")
    chapter_choice.require_nodes([last_chapter], lab.settings.nodes)
    chapter_choice.refuse_untrusted_working_directory()
    if not lab.host.inside:
        return rerun_and_cache_snapshots(start_host_for_run())
    if saved_clusters.is_grading_lab(lab.settings.paths):
        click.echo("halab takes no tour while it grades a hand-in")
        return 0
    if end and not clusters.is_tour_cluster(lab):
        click.echo("The tour is over already.")
        return 0
    with _lock_lab(lab, "`halab tour`"):
        if end:
            exchange.end_practice(lab, progress_events.report_step)
            click.echo("The tour is over. If you had nodes of your own, they are back.")
            return 0
        if attempt := incident_record.find_open_attempt(lab.settings.paths):
            fix = "solve it first, or run `halab incident leave`"
            raise UsageError(f"the incident {attempt.name} is still open", fix=fix)
        clusters.begin_tour(lab, progress_events.report_step)
        reset.build_to_end_of(
            lab, chapter_choice.list_notebooks_up_to(last_chapter), progress_events.report_step
        )
        clusters.mark_tour_built(lab)
    click.echo("The cluster is ready.")
    return 0
