"""The situations, by their names."""

from collections.abc import Callable

import losses
import passwords
import rollouts
import settings
import upgrades
from release import Release

ALL: list[Callable[[Release], None]] = [
    rollouts.rollout,
    rollouts.pod_down_without_volumes,
    rollouts.pod_down_and_wrong_image,
    rollouts.typing_error,
    rollouts.last_copy_stopped_by_force,
    rollouts.voter_down,
    rollouts.drained_host,
    rollouts.uninstall,
    upgrades.from_released_chart,
    upgrades.old_image_with_new_chart,
    upgrades.rollback_after_growth,
    upgrades.from_too_old_chart,
    upgrades.wrong_first_image,
    upgrades.first_install_does_not_fit,
    upgrades.larger_volumes,
    upgrades.other_volumes,
    upgrades.shrink,
    passwords.changed_password,
    passwords.changed_node_secrets,
    passwords.tls_switched_on,
    losses.crashes,
    losses.cache,
    losses.whole_shard_without_volumes,
    losses.lost_host_after_restart,
    losses.lost_zone_after_growth,
    settings.pod_settings,
    settings.backups_switched_on,
]
SITUATIONS = {situation.__name__: situation for situation in ALL}
