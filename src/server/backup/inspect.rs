//! What `backup status` shows beyond the names of the objects.

use super::catalog::Catalog;
use super::encryption::Seal;
use super::error::BackupError;
use super::location::Place;
use super::rebuild::{describe_log_gap, fetch_segment};
use super::timeline::Timeline;
use super::verify::{Proof, fetch_proof};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::Path;
use tenure_model::Revision;
use tenure_model::group::GroupId;

/// What is known about one image. A field is `None` if its data is encrypted with a key that is not available.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ImageDetails {
    pub proof: Option<Proof>,
    /// The revision that the image and the log after it reach. Also `None` if no segment records it.
    pub covered_revision: Option<Revision>,
}

/// Returns the details of each image, in the catalog's order. Problems that would affect a restore are reported as
/// warnings.
pub(super) async fn inspect_images_in(
    place: &Place,
    key_file: Option<&Path>,
    timeline: Timeline,
    group: GroupId,
    catalog: &Catalog,
) -> Vec<ImageDetails> {
    let key_file = key_file.filter(|_| catalog.images.iter().any(|image| image.is_sealed));
    let seal = Seal::load_keys_for_image(None, key_file, place, timeline, group, false).await;
    let group = timeline.group_folder(group);
    let seal = seal.inspect_err(|error| place.warn(&error.to_string())).unwrap_or_default();
    let gap = catalog.find_image_for_time(None).and_then(|image| describe_log_gap(catalog, image));
    seal.weak_key_warning.iter().chain(&gap).for_each(|warning| place.warn(warning));
    let warn = |error: &BackupError| {
        if seal.is_encryption_enabled() || !matches!(error, BackupError::Wanted(_)) {
            place.warn(&error.to_string());
        }
    };
    let (mut all, mut revisions) = (Vec::new(), BTreeMap::new());
    for image in &catalog.images {
        let covered_revision = match catalog.contiguous_segments_after(image.index).pop() {
            None => Some(image.revision),
            Some(end) if end.last > catalog.last_restorable_entry(image).0 => None,
            Some(end) => match revisions.entry(end.last) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(slot) => {
                    let content = fetch_segment(place, &seal, &group, end).await.inspect_err(warn);
                    *slot.insert(content.ok().and_then(|content| content.revision))
                }
            },
        };
        let proof = fetch_proof(place, &seal, &group, image).await.inspect_err(warn).ok().flatten();
        let proof =
            proof.filter(|stored| stored.check_size(image).inspect_err(warn).is_ok()).map(|stored| stored.proof);
        all.push(ImageDetails { proof, covered_revision });
    }
    all
}
