//! Loads the image that a group's rebuild begins with. An older image stands in for a damaged one, but only if the log
//! leads from it to the same state. This module must not know how the log is replayed.

use super::{Rebuilder, panic_fault, uncovered_time_error};
use crate::catalog::{Catalog, Image};
use crate::encryption::Seal;
use crate::error::BackupError;
use crate::scratch;
use crate::{names, verify};
use std::path::Path;
use tenure_machine::Machines;
use tenure_model::Fault;
use tenure_model::group::GroupId;

impl Rebuilder<'_> {
    pub(super) async fn load_usable_image(
        &self,
        id: GroupId,
        catalog: &Catalog,
        at_ms: Option<u64>,
        dir: &Path,
    ) -> Result<(Image, Seal, Machines), BackupError> {
        let mut image = catalog.find_image_for_time(at_ms).ok_or_else(|| uncovered_time_error(catalog, at_ms))?;
        loop {
            let damage = match self.load_image(id, image, dir).await {
                Err(damage @ BackupError::Damaged { .. }) => damage,
                loaded => return loaded.map(|(seal, machines)| (image.clone(), seal, machines)),
            };
            let leads_there = |older: &&Image| *older < image && catalog.last_restorable_entry(older).0 >= image.index;
            let Some(older) = catalog.images.iter().rfind(leads_there) else { return Err(damage) };
            self.request.place.warn(&format!("{damage}. Using an older image and the log instead"));
            self.damage.lock().push(damage.to_string());
            image = older;
        }
    }

    async fn load_image(&self, id: GroupId, image: &Image, dir: &Path) -> Result<(Seal, Machines), BackupError> {
        let (place, key_file, group) = (&self.request.place, &self.request.key_file, self.timeline.group_folder(id));
        let seal = Seal::load_keys_for_image(Some(image), key_file.as_deref(), place, self.timeline, id, false).await?;
        let file = verify::download_image(place, &seal, &group, image, dir, self.tasks).await?;
        let engine = scratch::open_engine(&dir.join(format!("history-{}", image.index)))?;
        let loaded = self.tasks.run_blocking(move || verify::load_image(&file, engine)).await;
        match loaded.unwrap_or_else(panic_fault) {
            // The fault names the temporary copy.
            Err(Fault::Corrupt { detail, .. }) => {
                let name = names::with_encryption_suffix(format!("{group}/{}", image.object_name()), image.is_sealed);
                Err(BackupError::damaged(&name, detail))
            }
            loaded => Ok((seal, loaded?)),
        }
    }
}
